# shellcheck shell=bash
# The first part needs nothing. The second has a PowerDNS, two web servers, and a receiver of alerts.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

powerdns
addresses 192.0.2.1 192.0.2.2 192.0.2.80
web main 192.0.2.1 80
web spare 192.0.2.2 80

cat >receiver.py <<'END'
from http.server import BaseHTTPRequestHandler, HTTPServer

class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.send_response(204)
        self.end_headers()

HTTPServer(("192.0.2.80", 9000), Receiver).serve_forever()
END
python3 receiver.py &>alerts.log &
eventually curl -s 192.0.2.80:9000 -d ready
