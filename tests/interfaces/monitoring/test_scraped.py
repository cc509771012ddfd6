"""Dashboards and alert rules against what a real Prometheus scrapes from real daemons."""

import re
from contextlib import ExitStack

import pytest
from harness import eventually
from prometheus import Unknown
from scene import Scene
from shipped import DASHBOARDS, RULES

# The leader has its own build of a plugin, and the disk of a busy machine may really be slow. The only voter is
# at a site, and the second shard has no replica.
EXPECTED_AT_REST = {"PortolanPluginsDiffer", "PortolanDiskSlow", "PortolanSiteAtRisk", "PortolanClusterUneven"}
CAUSED = ["MemberDown", "MemberUnavailable", "SiteDown", "ZoneFailing", "NodeDown", "Failover", "PluginFailed"]


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory):
    """It has seen a healthy group, without false alarms, and now sees it in trouble."""
    with ExitStack() as stack:
        scene = Scene(stack, tmp_path_factory.mktemp)
        prometheus = scene.prometheus
        eventually("both members to be scraped", lambda: len(prometheus.query("up == 1")) == 2)
        eventually("the rules to see them", lambda: "PortolanPluginsDiffer" in prometheus.firing())
        eventually("the risk", lambda: prometheus.query('ALERTS{alertname="PortolanSiteAtRisk",site="sh"}'))
        eventually("no other alert", lambda: prometheus.firing().keys() <= EXPECTED_AT_REST)
        scene.break_things()
        yield prometheus


def filled(expression, dashboard):
    """An expression as Grafana sends it when each variable is set to "All"."""
    values = {variable["name"]: ".*" for variable in dashboard["templating"]["list"]} | {"__rate_interval": "10m"}
    return re.sub(r"\$(\w+)", lambda variable: values[variable[1]], expression)


def test_real_faults_fire_their_alerts(prometheus):
    for alert in CAUSED:
        eventually(alert, lambda: f"Portolan{alert}" in prometheus.firing())
    summary = eventually("the summary", lambda: prometheus.firing().get("PortolanNodeDown"))
    assert summary == "A node of shop/cart does not answer."


@pytest.mark.parametrize("dashboard", DASHBOARDS.values(), ids=DASHBOARDS)
def test_every_panel_has_data_and_every_variable_has_values(prometheus, dashboard):
    panels = [panel for panel in dashboard["panels"] if panel["type"] != "row"]
    assert len(panels) >= 10
    for panel in panels:
        assert panel["datasource"]["uid"] == "${datasource}"
        for target in panel["targets"]:
            expression = filled(target["expr"], dashboard)
            eventually(f"data for {expression}", lambda: prometheus.query(expression))
            prometheus.check(expression, target["legendFormat"])
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            selector, label = re.fullmatch(r"label_values\((.+), (\w+)\)", variable["query"]["query"]).groups()
            prometheus.check(f"count by ({label}) ({filled(selector, dashboard)})")


def test_every_rule_is_evaluated_and_names_only_what_exists(prometheus):
    eventually("the last fault", lambda: "PortolanFailover" in prometheus.firing())
    for rule in RULES:
        prometheus.query(rule["expr"])
        prometheus.check(rule["expr"], rule["annotations"]["summary"])


def test_every_kind_of_trouble_has_an_alert(prometheus):
    selectors = [found for rule in RULES for found in re.findall(r"portolan_trouble{.*?}", rule["expr"])]
    covered = {series["kind"] for selector in selectors for series in prometheus.series(selector)}
    exported = {series["kind"] for series in prometheus.series("portolan_trouble")}
    # PortolanNodeDown and PortolanSiteAtRisk use metrics that name the cluster or site. Maintenance raises no alert.
    assert exported - covered == {"node-down", "site-at-risk", "node-drained", "site-evacuated", "site-moving"}


@pytest.mark.parametrize(
    "expression, template",
    [
        ("rate(portolan_troubles[5m])", ""),
        ('portolan_trouble{sort=~".*"}', ""),
        ('portolan_trouble{kind=~"disk|disc"}', ""),
        ("sum by (zone) (portolan_trouble)", ""),
        ("portolan_trouble and on (kind) up", ""),
        ("sum(portolan_trouble)", "{{kind}}"),
        ("sum by (job) (portolan_trouble) > 0", "{{ $labels.kind }}"),
    ],
)
def test_a_wrong_name_is_noticed(prometheus, expression, template):
    with pytest.raises(Unknown):
        prometheus.check(expression, template)
