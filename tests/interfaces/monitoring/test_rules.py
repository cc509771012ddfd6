"""The alert rules on made-up series, and their entries in the runbook."""

import json
import re
import subprocess
from pathlib import Path

import yaml
from harness import ROOT
from shipped import FOLDER, RULES

CASES = yaml.safe_load(Path(__file__).with_name("cases.yml").read_text())


def promtool(*arguments):
    result = subprocess.run(["promtool", *arguments], capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr


def scraped(case, state, job):
    """The series of a case, with the labels that Prometheus adds."""
    given = {"up": "1x60"} | {series: values[state] for series, values in case["series"].items()}
    for series, values in given.items():
        name, _, labels = series.removesuffix("}").partition("{")
        instance = "" if "instance=" in labels else 'instance="m1",'
        yield {"series": f'{name}{{job="{job}",{instance}{labels}}}', "values": values}


def unit_test(series, firing):
    """After an hour of these series, exactly the alerts with these labels fire."""
    expression = 'count by (alertname, job) (ALERTS{alertstate="firing"})'
    samples = [{"labels": f"{{{labels}}}", "value": 1} for labels in firing]
    check = {"expr": expression, "eval_time": "60m", "exp_samples": samples}
    return {"interval": "1m", "input_series": series, "promql_expr_test": [check]}


def test_each_alert_fires_alone_for_its_cause_and_is_quiet_without_it(tmp_path):
    assert {case["alert"] for case in CASES} == {rule["alert"] for rule in RULES}
    # Each case is two groups in the same Prometheus, so a rule that mixes groups up fails, too.
    series, firing = [], []
    for number, case in enumerate(CASES):
        for state in ["quiet", "firing"]:
            series += scraped(case, state, f"portolan-{number}-{state}")
        firing.append(f'alertname="{case["alert"]}",job="portolan-{number}-firing"')
    other_job = [{"series": 'up{job="other"}', "values": "0x60"}]
    tests = [unit_test(series, firing), unit_test(other_job, ['alertname="PortolanNotScraped"'])]
    file = tmp_path / "tests.json"
    file.write_text(json.dumps({"rule_files": [str(FOLDER / "alerts.yml")], "tests": tests}))
    promtool("check", "rules", "--lint-fatal", FOLDER / "alerts.yml")
    promtool("test", "rules", file)


def test_the_runbook_has_each_alert_with_its_severity_and_delay():
    entries = re.findall(r"^### (\w+)\n\n\*\*(.+?)\.\*\*", (ROOT / "docs/runbook.md").read_text(), re.MULTILINE)
    for rule, entry in zip(RULES, entries, strict=True):
        delay = f"after {rule['for'].removesuffix('m')} min" if "for" in rule else "at once"
        assert entry == (rule["alert"], f"{rule['labels']['severity'].title()}, {delay}")
        assert rule["annotations"]["runbook"] == f"docs/runbook.md#{rule['alert'].lower()}"
