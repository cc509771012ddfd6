"""Pebble, the test authority of Let's Encrypt, and its clients."""

import json
import re
import socket

from harness import Process, eventually, free_port
from stage import run


class Pebble(Process):
    """An ACME server that checks challenges at one name server."""

    def __init__(self, folder, dns_port):
        self.port = free_port()
        self.directory = f"https://127.0.0.1:{self.port}/dir"
        self.resolver = f"127.0.0.1:{dns_port}"
        self.certificate, key, config = (folder / f"pebble.{kind}" for kind in ["crt", "key", "json"])
        request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble".split()
        run("openssl", *request, "-addext", "subjectAltName=IP:127.0.0.1", "-out", self.certificate, "-keyout", key)
        settings = {"listenAddress": f"127.0.0.1:{self.port}", "certificate": self.certificate, "privateKey": key}
        config.write_text(json.dumps({"pebble": settings}, default=str))
        super().__init__(
            ["pebble", "-config", config, "-dnsserver", self.resolver],
            folder / "pebble.log",
            PEBBLE_VA_NOSLEEP="1",
            PEBBLE_WFE_NONCEREJECT="0",
            PEBBLE_AUTHZREUSE="0",
        )

    def await_start(self):
        eventually("Pebble", lambda: socket.create_connection(("127.0.0.1", self.port))).close()

    def lego(self, folder, provider, domains, expect=0, **variables):
        """Orders a certificate. lego does not wait for the record, so the order fails if a gateway answers early."""
        self.await_start()
        options = [f"--server={self.directory}", f"--path={folder}", "--email=a@example.com", "--accept-tos"]
        options += [f"--dns={provider}", f"--dns.resolvers={self.resolver}", "--dns.disable-cp"]
        options += [f"--domains={domain}" for domain in domains]
        variables |= {
            "LEGO_CA_CERTIFICATES": str(self.certificate),
            "HTTPREQ_HTTP_TIMEOUT": "150",
            f"{provider.upper()}_POLLING_INTERVAL": "0",
        }
        return run("lego", *options, "run", expect=expect, **variables)

    def certbot(self, folder, domains, present, cleanup, **variables):
        self.await_start()
        options = [f"--server={self.directory}", "--non-interactive", "--agree-tos"]
        options += ["--register-unsafely-without-email", "--manual", "--preferred-challenges=dns"]
        options += [f"--{kind}-dir={folder}" for kind in ["config", "work", "logs"]]
        options += ["--manual-auth-hook", present, "--manual-cleanup-hook", cleanup, "-d", ",".join(domains)]
        return run("certbot", "certonly", *options, REQUESTS_CA_BUNDLE=str(self.certificate), **variables)


def certified_names(certificate):
    """The names in a certificate, which must be Pebble's."""
    text = run("openssl", "x509", "-in", certificate, "-noout", "-issuer", "-ext", "subjectAltName")
    assert "Pebble Intermediate CA" in text
    return set(re.findall(r"DNS:([^,\s]+)", text))
