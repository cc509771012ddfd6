"""Checks a JWT with google-auth, and uses a Cloud DNS on loopback through google-cloud-dns.

Arguments: the endpoint, the address of the service account, its private key in hexadecimal, a JWT. It lists the zones,
reads the zone `outer`, adds record sets to it, and makes changes that must fail. Prints one JSON object: `claims` (of
that JWT, once verified), `own_claims` (of one that google-auth makes), `zones`, `before` (the sets that it found) and
`errors`.
"""

import json
import sys

import requests
from cryptography.hazmat.primitives import serialization
from google.api_core.exceptions import GoogleAPICallError
from google.auth import jwt
from google.auth.transport.requests import Request
from google.cloud import dns
from google.oauth2 import service_account

AUDIENCE = "https://oauth2.googleapis.com/token"
WANTED = [
    ("sdk.example.com.", "A", 600, ["192.0.2.10", "192.0.2.11"]),
    ("alias.example.com.", "CNAME", 600, ["example.com."]),
    ("example.com.", "MX", 600, ["10 mail.example.net."]),
    ("example.com.", "TXT", 600, ['"v=spf1 -all"', "bare"]),
]


class Confined(requests.Session):
    """Sends to the endpoint only, whatever else the packages would look up."""

    def __init__(self, endpoint):
        super().__init__()
        self.endpoint = endpoint
        self.trust_env = False

    def send(self, request, **options):
        assert request.url.startswith(f"{self.endpoint}/"), request.url
        return super().send(request, **options)


def change(zone, additions=(), deletions=()):
    """The status of a change, or the name of its error."""
    changes = zone.changes()
    for rrset in additions:
        changes.add_record_set(zone.resource_record_set(*rrset))
    for rrset in deletions:
        changes.delete_record_set(zone.resource_record_set(*rrset))
    try:
        changes.create()
    except GoogleAPICallError as error:
        return type(error).__name__
    return changes.status


def main(endpoint, account, key_in_hex, assertion):
    key = bytes.fromhex(key_in_hex)
    public = serialization.load_pem_private_key(key, None).public_key()
    public = public.public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    key_file = {"client_email": account, "private_key": key.decode(), "token_uri": f"{endpoint}/token"}
    credentials = service_account.Credentials.from_service_account_info(key_file, scopes=dns.Client.SCOPE)
    session = Confined(endpoint)
    login = Request(session)
    credentials.refresh(login)
    session.headers["authorization"] = f"Bearer {credentials.token}"
    client = dns.Client("acme-dns", credentials, session, client_options={"api_endpoint": endpoint})

    zone = client.zone("outer")
    seen = {
        "claims": jwt.decode(assertion, public, audience=AUDIENCE),
        "own_claims": jwt.decode(credentials._make_authorization_grant_assertion(), public),
        "zones": [found.name for found in client.list_zones()],
        "before": {f"{it.name} {it.record_type}": [it.ttl, it.rrdatas] for it in zone.list_resource_record_sets()},
    }
    assert change(zone, WANTED) == "pending"
    seen["errors"] = [
        change(zone, additions=WANTED[:1]),
        change(zone, deletions=[("sdk.example.com.", "A", 600, ["192.0.2.10"])]),
        change(zone, additions=[("alias.example.com.", "A", 600, ["192.0.2.1"])]),
        change(client.zone("missing"), WANTED),
    ]
    print(json.dumps(seen))


if __name__ == "__main__":
    main(*sys.argv[1:])
