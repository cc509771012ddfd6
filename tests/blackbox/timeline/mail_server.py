"""aiosmtpd as a provider runs it: it takes a letter only over TLS and after a login, and prints it as JSON."""

import email
import email.policy
import json
import signal
import ssl
import sys

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult


class Printer:
    def __init__(self):
        self.has_deferred = False

    async def handle_RCPT(self, _server, session, envelope, address, _options):
        if session.host_name.startswith("[") or "." not in session.host_name:
            return "550 greet with a host name"
        if address.startswith("gone@"):
            return "550 no such user"
        if address.startswith("busy@") and not self.has_deferred:
            self.has_deferred = True
            return "451 try again"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, _server, _session, envelope):
        letter = email.message_from_bytes(envelope.content, policy=email.policy.default)
        parts = {"to": envelope.rcpt_tos, "subject": letter["subject"], "text": letter.get_content()}
        print(json.dumps(parts), flush=True)
        return "250 OK"


def check_login(_server, _session, _envelope, _mechanism, login):
    is_right = (login.login, login.password) == (b"portolan@example.com", password.encode())
    return AuthResult(success=is_right, handled=False)


scheme, port, chain_and_key, password = sys.argv[1:]
tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
tls.load_cert_chain(chain_and_key)
options = {
    "smtps": {"ssl_context": tls, "auth_require_tls": False},
    "smtp": {"tls_context": tls, "require_starttls": True},
    "clear": {"auth_require_tls": False},
}[scheme]
Controller(Printer(), "127.0.0.1", int(port), authenticator=check_login, auth_required=True, **options).start()
print("ready", flush=True)
signal.pause()
