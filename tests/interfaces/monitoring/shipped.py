"""The dashboards and alert rules in examples/monitoring."""

import json

import yaml
from harness import ROOT

FOLDER = ROOT / "examples/monitoring"
RULES = [rule for group in yaml.safe_load((FOLDER / "alerts.yml").read_text())["groups"] for rule in group["rules"]]
DASHBOARDS = {
    name: json.loads((FOLDER / f"grafana/portolan-{name}.json").read_text())
    for name in ["members", "clusters", "dns", "plugins"]
}
