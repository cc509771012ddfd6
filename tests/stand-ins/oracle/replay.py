"""Shared by the scripts that judge both a plugin and a stand-in by the vendor's own SDK.

Arguments: the stand-in's URL, and a JSON list of requests that the plugin has sent. Each has method, path, query,
headers and body, and the key_id, secret and token (or null) of its binding.

Prints one JSON object. `authorizations` are the headers that the SDK computes for these requests. `client` is what the
SDK's client sees when it works in example.com with the first request's key. It adds the MX record `sdk` with the
content `10 mail.example.net` on China Telecom's line, changes its TTL to 900 and pauses it. It adds and deletes another
record. Then it lists the values of the name `plugin`.
"""

import json
import sys
import types


def main(sign, work):
    requests = [types.SimpleNamespace(**request) for request in json.loads(sys.argv[2])]
    print(json.dumps({"authorizations": [sign(it) for it in requests], "client": work(sys.argv[1], requests[0])}))
