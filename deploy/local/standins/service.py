"""Stands in for the Service of a Managed Keystone, as an HTTP proxy that relays only to the stack's Keystone.

K-ORC makes application credentials with a login that names the Service, and the stack has no cluster DNS.
Arguments: the port to listen on, and Keystone's port. SSL_CERT_FILE names Keystone's authority.
"""

import sys
from contextlib import closing, suppress
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit


class Relay(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        url, body = urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if not url.netloc.endswith(".svc:5000"):
            self.send_response_only(200 if self.path == "/healthz" else 502)
            self.end_headers()
            return
        # While Keystone is down the connection closes without a response, as it does at a Service without endpoints.
        with suppress(OSError), closing(HTTPSConnection("127.0.0.1", int(sys.argv[2]), timeout=60)) as keystone:
            keystone.request(self.command, f"{url.path}?{url.query}", body, dict(self.headers))
            response = keystone.getresponse()
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(response.read())

    do_GET = do_PUT = do_PATCH = do_DELETE = do_POST


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Relay).serve_forever()
