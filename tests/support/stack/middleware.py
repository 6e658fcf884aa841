"""Sends requests to a service behind the real keystonemiddleware, which only Keystone's virtual environment has."""

import asyncio
import json
import subprocess

from deploy.local.part import Stack
from deploy.local.parts import keystone
from deploy.local.provide import venvs

_SERVICE = """
import json, sys
import requests, webob
from keystonemiddleware.auth_token import AuthProtocol

options, credential, sent = json.load(sys.stdin)
auth = {"identity": {"methods": ["application_credential"], "application_credential": credential}}
login = requests.post(options["auth_url"] + "/auth/tokens", json={"auth": auth}, verify=options["cafile"])
service = AuthProtocol(webob.Response(), options)
headers = {"X-Auth-Token": login.headers["X-Subject-Token"]}
for method, path in map(str.split, sent):
    print(webob.Request.blank(path, method=method, headers=headers).get_response(service).status_code)
"""


async def statuses(stack: Stack, service_type: str, delivered: dict[str, str], *requests: str) -> list[int]:
    """The service's status for each request, such as `GET /v2/zones`, that is made with the delivered credential."""
    options = {
        "auth_type": "password",
        "auth_url": keystone.auth_url(stack),
        "www_authenticate_uri": keystone.auth_url(stack),
        "cafile": str(keystone.authority_pair(stack).certificate),
        "interface": "public",
        "username": "admin",
        "password": keystone.admin_password(stack),
        "user_domain_name": "Default",
        "project_name": "admin",
        "project_domain_name": "Default",
        "service_type": service_type,
    }
    credential = {"id": delivered["application_credential_id"], "secret": delivered["application_credential_secret"]}
    argv = [venvs.path(stack.home, "keystone") / "bin" / "python", "-I", "-c", _SERVICE]
    given = json.dumps([options, credential, requests])
    output = await asyncio.to_thread(subprocess.check_output, argv, input=given, text=True)
    return [int(line) for line in output.split()]
