"""OpenID Connect against a real provider on another site, with the configuration of the manual."""

import base64
import json
import re
import subprocess
from pathlib import Path
from urllib.parse import quote, urlencode
from urllib.request import Request

import pytest
from browsing import fill, follow, inspect, press, sign_in
from harness import DIRECT, PORTOLAN, ROOT, Daemon, Process, environment, eventually, free_port
from playwright.sync_api import expect

ADMIN = "ptl_" + "a1b2c3d4e5f" * 4
SECRET = "a secret+of/the:client"
BUTTON = "Sign in with your company account"


class Company:
    def __init__(self, folder, keep, **variables):
        self.folder, self.keep, self.port = folder, keep, free_port()
        self.issuer = f"http://127.0.0.2:{free_port()}"
        (folder / "secret").write_text(f"\ufeff{SECRET}\r\n")
        (folder / "token").write_text(ADMIN)
        config = "".join(re.findall(r"```toml\n(.*?)```", (ROOT / "docs/sign-in.md").read_text(), re.S))
        own = {"issuer": self.issuer, "client_secret_file": folder / "secret"}
        for name, value in (own | {"audience": "urn:portolan", "subject": "repo:shop/dns:main"}).items():
            config = re.sub(f"(?m)^{name} = .*", f'{name} = "{value}"', config)
        config = config.replace("\npeople =", '\nscopes = ["email", "groups"]\npeople =')
        (folder / "portolan.toml").write_text(config)
        self.daemon = self.member("first", "--config", folder / "portolan.toml", **variables)
        self.set_groups(ann=["developers", "sre"], bob=["developers"], eve=["sre-alumni"])
        self.start_provider("RS256")
        self.portolan("context", "set", "live", "--server", self.daemon.url)
        self.portolan("context", "use", "live")

    def member(self, name, *arguments, **variables):
        guard = {"PORTOLAN_ACCESS_REQUIRED": "true", "PORTOLAN_ACCESS_ADMIN_TOKEN_FILE": str(self.folder / "token")}
        return self.keep(Daemon(self.folder / name, *arguments, token=ADMIN, **guard, **variables))

    def set_groups(self, **groups):
        (self.folder / "groups.json").write_text(json.dumps(groups))

    def start_provider(self, algorithm):
        redirects = [f"{self.daemon.url}/ui/session/callback"]
        redirects += [f"http://{host}:{self.port}/callback" for host in ["127.0.0.1", "localhost"]]
        command = ["node", Path(__file__).with_name("identity-provider.cjs"), self.issuer, algorithm, *redirects]
        modules = str(ROOT / "target/console-tools/node_modules")
        self.provider = self.keep(Process(command, self.folder / "provider.log", NODE_PATH=modules, SECRET=SECRET))
        eventually("the provider", lambda: DIRECT.open(f"{self.issuer}/jwks").read())

    def portolan(self, *arguments, stdin=""):
        variables = environment(XDG_CONFIG_HOME=str(self.folder))
        ran = subprocess.run([PORTOLAN, *arguments], env=variables, input=stdin, capture_output=True, text=True)
        return ran.stdout if ran.returncode == 0 else f"failed: {ran.stderr}"

    def job_token(self, subject="repo:shop/dns:main", audience="urn:portolan"):
        form = urlencode({"grant_type": "client_credentials", "resource": audience}).encode()
        login = base64.b64encode(f"{quote(subject)}:job".encode()).decode()
        request = Request(f"{self.issuer}/token", form, {"Authorization": f"Basic {login}"})
        return json.load(DIRECT.open(request))["access_token"]

    def visit_provider(self, visit):
        page = visit(self.daemon, "/ui/clusters", self.issuer)
        page.get_by_role("button", name=BUTTON).click()
        page.wait_for_url(f"{self.issuer}/interaction/*")
        return page


@pytest.fixture
def company(tmp_path, keep):
    return Company(tmp_path, keep)


def log_in(page, person):
    """The provider's own pages."""
    page.fill("[name=login]", person)
    page.fill("[name=password]", "any")
    press(page, "Sign-in")
    page.get_by_role("button", name="Continue").click()
    return page


def session_of(page):
    expect(page.locator("h1")).to_have_text("Clusters")
    return next(it["value"] for it in page.context.cookies() if it["value"].startswith("ptl_"))


def status(daemon, token):
    try:
        return DIRECT.open(Request(f"{daemon.url}/api/v1/access/me", None, {"Authorization": f"Bearer {token}"})).status
    except OSError as error:
        return error.code


def test_a_person_is_known_to_every_member_and_to_the_audit_until_signing_out(company, visit):
    invitation = company.daemon.call("POST", "/api/v1/members/invitations", {"valid_ms": 600_000, "learner": True})
    other = company.member("second", "--join", invitation["invitation"])
    page = log_in(company.visit_provider(visit), "ann")
    token = session_of(page)
    eventually("the other member", lambda: status(other, token) == 200)
    fill(page, {"Name": "night"})
    press(page, "Create")
    follow(page, "Audit")
    fill(page, {"Name, request": "namespaces"})
    press(page, "Filter")
    expect(page.locator("tbody tr")).to_contain_text(re.compile(r"ann@example\.com~\w{8}admin"))

    press(page, "Sign out")
    inspect(page, "sign-in")
    assert status(company.daemon, token) == 401
    eventually("the revocation", lambda: status(other, token) == 401)
    assert not any(it in company.daemon.log.read_text() for it in [token, SECRET, "?code="])


def test_nobody_has_a_role_by_default_and_a_removed_group_ends_the_sessions(company, visit):
    expect(log_in(company.visit_provider(visit), "eve").get_by_role("alert")).to_contain_text(
        re.compile('no rule.*groups is "sre-alumni"')
    )
    eventually("the audit", lambda: "sre-alumni" in json.dumps(company.daemon.call("GET", "/api/v1/audit")))
    ann, bob = (session_of(log_in(company.visit_provider(visit), it)) for it in ["ann", "bob"])
    company.set_groups(ann=[])
    expect(log_in(company.visit_provider(visit), "ann").get_by_role("alert")).to_contain_text("no rule")
    assert [status(company.daemon, it) for it in [ann, bob]] == [401, 200]


def test_a_code_works_once_and_only_in_its_browser(company, visit):
    page = company.visit_provider(visit)
    cookies = page.context.cookies()
    with page.expect_request(re.compile(r"/callback\?code")) as callback:
        session_of(log_in(page, "ann"))
    thief = company.visit_provider(visit)
    thief.goto(callback.value.url)
    expect(thief.get_by_role("alert")).to_contain_text("another browser")
    thief.context.add_cookies(cookies)
    thief.goto(callback.value.url)
    expect(thief.get_by_role("alert")).to_contain_text("invalid_grant")
    assert len(company.daemon.call("GET", "/api/v1/access/tokens")["tokens"]) == 1


def test_tokens_outlast_the_provider_which_returns_with_another_key(company, visit):
    session, old = session_of(log_in(company.visit_provider(visit), "bob")), company.job_token()
    company.provider.kill()
    page = visit(company.daemon, "/ui/clusters")
    press(page, BUTTON)
    expect(page.get_by_role("alert")).to_contain_text("cannot be used")
    sign_in(page, ADMIN)
    assert session_of(page) == ADMIN
    assert status(company.daemon, session) == 200

    company.start_provider("ES256")
    assert session_of(log_in(company.visit_provider(visit), "bob")) != session
    assert "no current key" in company.portolan("context", "login", "--identity-token-file", "-", stdin=old)


def test_a_session_expires(tmp_path, keep, visit):
    company = Company(tmp_path, keep, PORTOLAN_ACCESS_OIDC_SESSION_MS="1000")
    page = log_in(company.visit_provider(visit), "ann")
    expect(page.get_by_role("button", name=BUTTON)).to_be_visible()
    assert [it["has_expired"] for it in company.daemon.call("GET", "/api/v1/access/tokens")["tokens"]] == [True]
    company.portolan("context", "login", "--identity-token-file", "-", stdin=company.job_token())
    eventually("the expiry", lambda: "the session has expired: sign in again" in company.portolan("whoami"))


@pytest.mark.parametrize("flags", [[], ["--redirect-host", "localhost"]])
def test_the_command_line_signs_in_through_the_browser_and_out(company, keep, browser, flags):
    command = [PORTOLAN, "context", "login", "live", "--port", company.port, *flags]
    login = keep(Process(command, company.folder / "login.log", XDG_CONFIG_HOME=str(company.folder)))
    url = eventually("the URL", lambda: re.search(r"(http\S+)\n", login.log.read_text()))[1]
    assert b"another sign-in" in DIRECT.open(f"http://127.0.0.1:{company.port}/callback?code=a&state=b").read()
    page = keep(browser.new_context()).new_page()
    page.goto(url)
    expect(log_in(page, "bob").locator("body")).to_contain_text("return to your terminal")
    assert ("//localhost:" in page.url) == bool(flags)
    assert login.process.wait(90) == 0
    assert re.match(r"You are bob@example.com~.*\nRole reader", company.portolan("whoami"))
    file = company.folder / "portolan/live.session"
    token = file.read_text()
    assert file.stat().st_mode & 0o777 == 0o600 and token not in login.log.read_text()
    assert company.portolan("context", "logout", "live") == "context live is signed out\n"
    assert status(company.daemon, token) == 401 and not file.exists()


def test_a_job_is_accepted_by_its_audience_and_subject(company):
    login = ["context", "login", "--identity-token-file", "-"]
    for token, reason in [
        (company.job_token(audience="urn:other"), "`aud`"),
        (company.job_token(subject="repo:shop/dns:fork"), '`sub` is "repo:shop/dns:fork"'),
        ("mistyped", "not a JSON Web Token"),
    ]:
        refusal = company.portolan(*login, stdin=token)
        assert reason in refusal and token not in refusal
    assert "with the role operator, for 1h" in company.portolan(*login, stdin=f"{company.job_token()}\r\n")
    (company.folder / "state.yaml").write_text("providers:\n  here: {plugin: local, zones: [hello.test]}\n")
    assert "failed" not in company.portolan("apply", company.folder / "state.yaml")
    assert "hello.test" in company.portolan("dns", "provider", "list")

    (session,) = company.daemon.call("GET", "/api/v1/access/tokens")["tokens"]
    company.portolan("token", "delete", session["name"], "--token-file", company.folder / "token")
    assert "revoked" in company.portolan("whoami")
