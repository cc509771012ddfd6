"""All stages: what installs and builds, the lints, the tests of `make test`, and the other suites with their inputs.

A suite's inputs are its subject, its tests and its tools. They are not everything that the daemon consists of: a change
elsewhere reaches the suite when that has waited longest, or in `make test-all`.
"""

import shlex

from stages import Stage

# A daemon compiles plugins at the lowest priority. Beside tests at the usual one, that would get next to no processor.
TESTING = "nice -n 12"
# For work that nothing waits for. It gets the processor when builds and tests leave it idle.
WHEN_IDLE = "chrt --idle 0"
# Runs a command in a network that has only loopback.
OWN_NETWORK = """unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' -"""
CLIPPY = """--config 'build.rustc-workspace-wrapper=".cargo/clippy.sh"'"""
# The test programs of the crate in `tests`.
PROGRAMS = ("blackbox", "cluster_faults", "conformance", "consensus", "hostile")
INSTALLERS = ("tests/npm.sh", "tests/python.sh")
# The part of the harness that starts databases. It is an input of the suites that name it.
DATABASES = "tests/harness/redis* tests/harness/resp tests/harness/managed_cluster.rs"

TARGETS = Stage("targets", "tests/setup.sh build", "install", inputs=("rust-toolchain.toml", "tests/setup.sh"))
SERVERS = Stage(
    "servers",
    "tests/setup.sh test; tests/valkey/install.sh",
    "install",
    (TARGETS,),
    ("tests/debian-packages.txt", "tests/conda.sh", "tests/valkey/requirements.txt"),
)
TOOLS = Stage("tools", "tests/setup.sh all", "install", (SERVERS,), ("tests/debian-tools.txt",))
VENDOR_SDKS = Stage(
    "vendor-sdks",
    "tests/python.sh tests/oracle; tests/python.sh tests/vendors/moto --no-deps",
    "install",
    (SERVERS,),
    INSTALLERS,
)
PATRONI = Stage("patroni", "tests/python.sh tests/patroni", "install", (TOOLS,), ("tests/patroni", *INSTALLERS))
HELM = Stage("helm", "tests/conda.sh helm", "install", (SERVERS,), ("tests/conda.sh",))
PYTEST = Stage(
    "pytest",
    "tests/python.sh tests/python",
    "install",
    (TOOLS,),
    ("tests/python", "tests/pytest.ini", "tests/suite.sh", *INSTALLERS),
)

PLUGINS = Stage("components", "make guests", "build", (TARGETS,))
# $LINTED has clippy compile it all. Tests take their programs from the list, and so never wait for cargo's lock.
BUILD = Stage(
    "build",
    f"cargo build --workspace --bins --tests --keep-going ${{LINTED:+{CLIPPY}}}",
    "build",
    (PLUGINS,),
    ("Cargo.lock", ".config/nextest.toml"),
)
READY = Stage(
    "prepare",
    f"""$(tests/nextest.sh) list --workspace --tests ${{LINTED:+{CLIPPY}}} --list-type binaries-only \
          --message-format json >target/programs.json
        PORTOLAN_SANDBOX_CACHE_DIR=target/debug/compiled-plugins target/debug/portolan plugin compile plugins/dist""",
    "build",
    (BUILD, SERVERS),
)
GO_PLUGINS = Stage("go-plugins", "tests/go-plugins.sh", "build", (READY,), ("tests/go-plugins.sh",))

FORMAT = Stage("format", "cargo fmt --all --check", "lint")
LICENCES = Stage(
    "licences", '"$(tests/conda.sh cargo-deny)" --locked --workspace --all-features check licenses bans sources', "lint"
)
LINTERS = Stage("linters", f"{WHEN_IDLE} tests/lint/check.sh", "lint", (SERVERS,))
# Code that only exists for WebAssembly is not part of the build.
WASM_CLIPPY = Stage("wasm-clippy", "make lint-components", "build", (PLUGINS,))
LINTS = [FORMAT, LICENCES, LINTERS, WASM_CLIPPY]


def nextest(arguments: str) -> str:
    report = "target/nextest/ci/junit.xml"
    return f"""rm -f {report}; trap '[ ! -f {report} ] || mv {report} "$JUNIT"' EXIT
        {TESTING} $(tests/nextest.sh) run --profile ci {arguments}"""


def rust(name: str, tests: str, needs: tuple[Stage, ...] = (), inputs: str = "", options: str = "") -> Stage:
    arguments = f"--binaries-metadata target/programs.json -E {shlex.quote(tests)} {options}"
    return Stage(name, nextest(arguments), "tests", (READY, *needs), tuple(inputs.split()))


def python(name: str, inputs: str, install: str = ":", within: str = "") -> Stage:
    command = f'{install}; PYTEST_ADDOPTS="--junitxml=$JUNIT" {TESTING} tests/suite.sh {name} {within}'
    return Stage(name, command, "tests", (READY, PYTEST), (f"tests/{name}", *inputs.split()))


# The filters of the Rust tests that are not part of `make test`. A new test is part of it until a suite names it.
ELSEWHERE: list[str] = []


def stories(
    name: str, modules: str, inputs: str, also: str = "none()", needs: tuple[Stage, ...] = (), options: str = ""
) -> Stage:
    """These modules of tests/blackbox without their stories on virtual time, and the tests of the filter `also`."""
    names = modules.split()
    tests = f"((binary(=blackbox) & test(/^({'|'.join(names)})::/)) - test(/::on_virtual_time$/)) | {also}"
    ELSEWHERE.append(f"({tests})")
    files = " ".join(f"tests/blackbox/{it}[./]*" for it in names)
    harness = " !".join(["tests/harness", *DATABASES.split()])
    return rust(name, tests, (TOOLS, *needs), f"{harness} {files} {inputs}", options)


OTHERS = [
    stories(
        "group",
        """access backup budgets daemon_lifecycle distant_members lost_files machine_faults multiplexing operator
           secrets slow_links storage_faults tls""",
        """host/group host/base host/histogram host/api/http host/api/listener host/portolan/src tests/bench
           tests/blackbox/routed.rs""",
        # The tests of the benchmark's clients start etcd.
        also="binary(=bench)",
    ),
    stories(
        "clusters",
        """cluster_tls engine_suite incidents maintenance placement redis_by_hand redis_clusters redis_engine
           redis_harness redis_identity redis_import redis_links redis_transfer replica_sets shards_forks shards_kvrocks
           shards_operations shards_proxied""",
        f"""host/clusters host/api/sentinel host/cli/commands/src/maintenance* tests/cluster_faults
            tests/blackbox/scene.rs tests/blackbox/stage.rs {DATABASES}""",
        also="binary(=cluster_faults)",
    ),
    stories(
        "dns",
        """dns dns_cookies dns_differential dns_dnssec dns_line_data dns_nested_lines dns_observers dns_outages
           dns_policies dns_records dns_survivor dns_tsig dns_uplinks dns_vendors dns_zones_come_and_go""",
        "host/dns host/wire host/base/outbound",
    ),
    stories(
        "sites",
        "demo sites",
        f"""host/sites host/cli/commands/src/demo* host/cli/commands/src/sites* host/clusters/shards host/dns/steering
            host/dns/lines host/status/timeline host/status/troubles/src/recorder* plugins/patroni {DATABASES}""",
        needs=(PATRONI,),
    ),
    stories(
        "resources",
        "site_resources",
        """host/sites host/cli/commands/src/sites* plugins/patroni plugins/http wit/site-0.1.0
           tests/hostile/guest-resource""",
        needs=(PATRONI,),
    ),
    stories(
        "commands",
        "command_line dashboard desired_state search timeline tours",
        """host/cli host/api host/status host/portolan Makefile README*.md docs/*.md docs/guides docs/zh examples/*.*
           examples/two-sites plugins/patroni""",
        needs=(PATRONI, HELM),
    ),
    stories(
        "sandbox",
        "notifiers plugin_compiler plugin_group plugin_index plugin_registry plugin_trust plugins plugins_included",
        "host/wasm host/status/alerts wit plugins/sdk plugins/telegram plugins/wecom tests/hostile tests/stub",
        also="binary(=hostile)",
    ),
    stories(
        "providers",
        "dns_alidns dns_provider_test",
        """plugins wit host/wasm/sandbox host/wire host/dns/model host/dns/steering/src/connections*
           tests/conformance tests/vendors tests/oracle""",
        also="binary(=conformance) | binary(=provider) | binary(=server)",
        needs=(VENDOR_SDKS, GO_PLUGINS),
    ),
    stories(
        "examples",
        "plugin_authors",
        "examples/plugins host/cli/authoring wit plugins/sdk host/wasm/sandbox",
        also="test(/^notifiers::plugin_authors/)",
        options="--run-ignored all --test-threads 3",
    ),
    python(
        "console",
        "host/api/console host/api/types docs/openapi.json",
        install="tests/npm.sh console",
    ),
    python(
        "api",
        "host/api/http host/api/types host/base/trace host/portolan/src docs/openapi.json",
        within=OWN_NETWORK,
    ),
    python("clients", "docs/openapi.json docs/http.md docs/upgrade.md", install="tests/clients/setup.sh"),
    python(
        "gateways",
        """host/cli/commands/src/gateways* host/api/types/src/client* host/dns/steering-store/src/records*
           docs/gateways.md""",
    ),
    python(
        "monitoring",
        "examples/monitoring host/status/troubles host/base/types host/*metrics.rs host/*telemetry.rs",
    ),
    python(
        "sentinel",
        "host/api/sentinel host/clusters",
        install="tests/npm.sh sentinel; tests/python.sh tests/sentinel",
        within=OWN_NETWORK,
    ),
    python("package", "host/portolan/package host/portolan/src host/portolan/Cargo.toml .github tests/conda.sh"),
    # After the build, because both take cargo's lock.
    Stage("wit", f"{WHEN_IDLE} tests/wit/check.sh", "lint", (READY,), ("wit", "tests/wit", *INSTALLERS)),
    python("gate", ".ci .cargo Cargo.toml */Cargo.toml"),
]

CORE = [
    rust("units", f"not (binary(=blackbox) | binary(=faults) | {' | '.join(ELSEWHERE)})"),
    rust("virtual-time", "test(/::on_virtual_time$/)"),
    rust(
        "stories",
        f"(binary(=blackbox) | binary(=faults)) - test(/::on_virtual_time$/) - ({' | '.join(ELSEWHERE)})",
    ),
]

BY_NAME = {stage.name: stage for stage in [*LINTS, BUILD, READY, *CORE, *OTHERS]}
