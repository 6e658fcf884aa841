"""`python rpc.py server|client CONFIG`: an oslo.messaging program, for the environment of deploy/local/oslo.lock.

Each line of the input is a URL. The server reads only the first, and the client makes one call with each.
`python rpc.py both` makes one call to a server of its own, and takes all options from its variables.
"""

import os
import sys
import time

import oslo_messaging
from oslo_config import cfg

TARGET = oslo_messaging.Target(topic="jobs", server="one")


class Doubler:
    def double(self, _context, number):
        return 2 * number


def transport(url):
    settings = cfg.ConfigOpts()
    settings([], default_config_files=[sys.argv[2]])
    return oslo_messaging.get_rpc_transport(settings, url=url.strip())


def serve():
    server = oslo_messaging.get_rpc_server(transport(input()), TARGET, [Doubler()], executor="threading")
    server.start()
    print("serving", flush=True)
    time.sleep(3600)


def call():
    clients = {}
    for number, url in enumerate(sys.stdin):
        if url not in clients:
            for former in clients.values():
                former.transport.cleanup()
            clients = {
                url: oslo_messaging.get_rpc_client(transport(url), oslo_messaging.Target(topic="jobs"), timeout=90)
            }
        print(clients[url].call({}, "double", number=number) == 2 * number, flush=True)


def serve_and_call():
    cfg.CONF([], default_config_files=[])
    bus = oslo_messaging.get_rpc_transport(cfg.CONF)
    oslo_messaging.get_rpc_server(bus, TARGET, [Doubler()], executor="threading").start()
    print(oslo_messaging.get_rpc_client(bus, TARGET, timeout=90).call({}, "double", number=21), flush=True)
    os._exit(0)  # an orderly stop waits for the server's next poll


if __name__ == "__main__":
    {"server": serve, "client": call, "both": serve_and_call}[sys.argv[1]]()
