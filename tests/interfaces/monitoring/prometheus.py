"""A real Prometheus with the example's configuration, which tells whether an expression fits what it has scraped."""

import json
import re
import urllib.error
import urllib.parse

import promql_parser as promql
import yaml
from harness import DIRECT, Process, free_port
from shipped import FOLDER, RULES


class Unknown(Exception):
    """An expression names a metric, a label or a value that no member has exported."""


class Prometheus(Process):
    """Scrapes over TLS with a token. Its alerts fire at once: `test_rules` covers their delays."""

    def __init__(self, folder, members):
        config = yaml.safe_load((FOLDER / "prometheus.yml").read_text())
        config["global"] = {"scrape_interval": "1s", "evaluation_interval": "1s"}
        config["scrape_configs"][0]["static_configs"] = [{"targets": [member.address for member in members]}]
        rules = [rule | {"for": "0s"} for rule in RULES]
        token = members[0].call("POST", "/api/v1/access/tokens", {"name": "prometheus", "role": "metrics"})
        (folder / "prometheus.yml").write_text(json.dumps(config))
        (folder / "alerts.yml").write_text(json.dumps({"groups": [{"name": "all", "rules": rules}]}))
        (folder / "portolan-token").write_text(token["token"])
        (folder / "portolan-ca.pem").symlink_to(members[0].folder / "data/tls/ca.pem")
        self.address = f"127.0.0.1:{free_port()}"
        options = ["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", f"--web.listen-address={self.address}"]
        super().__init__(["prometheus", *options], folder / "log")

    def get(self, path, parameters=()):
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        try:
            with DIRECT.open(url, timeout=90) as answer:
                return json.load(answer)["data"]
        except urllib.error.HTTPError as error:
            raise OSError(f"{parameters}: {error.read().decode()}") from None

    def query(self, expression):
        return self.get("query", {"query": expression})["result"]

    def series(self, selector):
        return self.get("series", {"match[]": selector})

    def firing(self):
        """The summaries of the alerts that fire, by name."""
        return {alert["labels"]["alertname"]: alert["annotations"]["summary"] for alert in self.get("alerts")["alerts"]}

    def check(self, expression, template=""):
        """Raises `Unknown` unless all that an expression names exists, and it keeps the labels of its template."""
        require(re.findall(r"{{ *(?:\$labels\.)?(\w+) *}}", template), self.labels(promql.parse(expression)), template)

    def labels(self, node):
        """The labels that the result of an expression can have."""
        match node:
            case promql.VectorSelector():
                return self.selected(node)
            case promql.MatrixSelector():
                return self.selected(node.vector_selector)
            case promql.ParenExpr():
                return self.labels(node.expr)
            case promql.NumberLiteral():
                return set()
            case promql.Call():
                return set().union(*map(self.labels, node.args))
            case promql.AggregateExpr():
                kept = node.modifier.labels if node.modifier else []
                require(kept, self.labels(node.expr), node)
                return set(kept)
            case promql.BinaryExpr():
                left, right = self.labels(node.lhs), self.labels(node.rhs)
                if node.modifier and node.modifier.matching:
                    require(node.modifier.matching.labels, left & right, node)
                return left | right
        raise NotImplementedError(node)

    def selected(self, selector):
        series = self.series(selector.name)
        if not series:
            raise Unknown(f"no metric {selector.name}")
        for matcher in selector.matchers.matchers:
            values = {labels[matcher.name] for labels in series if matcher.name in labels}
            for pattern in matcher.value.split("|"):
                if not any(re.fullmatch(pattern, value) for value in values):
                    raise Unknown(f"{selector.name} has no {matcher.name}={pattern}, only {values}")
        return set().union(*series)


def require(wanted, present, place):
    if missing := set(wanted) - present:
        raise Unknown(f"no label {missing} for {place}")
