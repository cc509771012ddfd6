# yaml-language-server: $schema=../../../docs/desired-state.schema.json

providers:
  # The members answer for the zone themselves. A DNS service would also have `credentials`.
  own:
    plugin: local
    zones: [example.com]

services:
  shop:
    zone: example.com
    record: shop
    types: [A]
    check: {type: http, port: 80, path: /healthz}
  # Its data is at one site, so all lines go there, and they return only when an operator says so.
  office:
    zone: example.com
    record: office
    types: [A]
    primary: a
    spares: [b]
    fail_back: manual

zones:
  example.com:
    dnssec: true
    ttl: 3600
    records:
      # The members at both sites. The registrar needs the same names and addresses.
      - {name: "@", type: NS, values: [ns1, ns2]}
      - {name: ns1, type: A, values: [203.0.113.10]}
      - {name: ns2, type: A, values: [198.51.100.10]}
      - {name: "@", type: MX, values: [10 mail]}
      - {name: "@", type: TXT, values: [v=spf1 mx -all]}
      - {name: mail, type: A, ttl: 600, values: [192.0.2.25]}
      - {name: www, type: CNAME, values: [shop]}
