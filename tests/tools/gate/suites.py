"""All stages: what installs and builds, the lints, the tests of `make test`, and the other suites.

A suite names its subject, and the files that no manifest, import or written path shows. inputs.py derives the rest.
The minutes of a suite are a rough guess, not a measurement.
"""

import shlex

from stages import Stage, Suite

# A daemon compiles plugins at the lowest priority. Beside tests at the usual one, that would get next to no processor.
TESTING = "nice -n 12"
# For work that nothing waits for. It gets the processor when builds and tests leave it idle.
WHEN_IDLE = "chrt --idle 0"
# Runs a command in a network that has only loopback.
OWN_NETWORK = """unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' -"""
# Cargo denies the warnings, and not the compiler. So the crates above one with a warning are still built and linted.
CLIPPY = """--config 'build.rustc-workspace-wrapper=".cargo/clippy.sh"' --config 'build.warnings="deny"'"""
# The folders of the test programs of the crate in `tests`.
PROGRAMS = """blackbox faults/cluster_faults faults/consensus faults/resharding faults/twins plugins/conformance
              plugins/hostile""".split()
INSTALLERS = ("tests/tools/npm.sh", "tests/python.sh")

TARGETS = Stage("targets", "tests/setup.sh build", "install", files=("rust-toolchain.toml", "tests/setup.sh"))
SERVERS = Stage(
    "servers",
    "tests/setup.sh test; tests/servers/valkey/install.sh",
    "install",
    (TARGETS,),
    ("tests/tools/debian-packages.txt", "tests/tools/conda.sh", "tests/servers/valkey/requirements.txt"),
)
TOOLS = Stage("tools", "tests/setup.sh all", "install", (SERVERS,), ("tests/tools/debian-tools.txt",))
VENDOR_SDKS = Stage(
    "vendor-sdks",
    "tests/python.sh tests/stand-ins/oracle; tests/python.sh tests/stand-ins/vendors/moto --no-deps",
    "install",
    (SERVERS,),
    INSTALLERS,
)
PATRONI = Stage(
    "patroni",
    "tests/python.sh tests/servers/patroni && tests/python.sh tests/servers/patroni-3.0",
    "install",
    (TOOLS,),
    ("tests/servers/patroni", "tests/servers/patroni-3.0", *INSTALLERS),
)
HELM = Stage("helm", "tests/tools/conda.sh helm", "install", (SERVERS,), ("tests/tools/conda.sh",))
PYTEST = Stage(
    "pytest",
    "tests/python.sh tests/support/python",
    "install",
    (TOOLS,),
    ("tests/support/python", "tests/pytest.ini", "tests/tools/suite.sh", *INSTALLERS),
)

PLUGINS = Stage("components", "make guests", "build", (TARGETS,), ("Makefile",))
# $LINTED has clippy compile it all. Tests take their programs from the list, and so never wait for cargo's lock.
BUILD = Stage(
    "build",
    f"cargo build --workspace --bins --tests --keep-going ${{LINTED:+{CLIPPY}}}",
    "build",
    (PLUGINS,),
    ("Cargo.toml", "Cargo.lock", ".cargo", ".config/nextest.toml", "tests/tools/nextest.sh"),
)
READY = Stage(
    "prepare",
    f"""$(tests/tools/nextest.sh) list --workspace --tests ${{LINTED:+{CLIPPY}}} --list-type binaries-only \
          --message-format json >target/programs.json
        PORTOLAN_SANDBOX_CACHE_DIR=target/debug/compiled-plugins target/debug/portolan plugin compile plugins/dist""",
    "build",
    (BUILD, SERVERS),
)
GO_PLUGINS = Stage("go-plugins", "tests/tools/go-plugins.sh", "build", (READY,), ("tests/tools/go-plugins.sh",))

FORMAT = Stage("format", "cargo fmt --all --check", "lint")
LICENCES = Stage(
    "licences",
    '"$(tests/tools/conda.sh cargo-deny)" --locked --workspace --all-features check licenses bans sources',
    "lint",
)
LINTERS = Stage("linters", f"{WHEN_IDLE} tests/tools/lint/check.sh", "lint", (SERVERS,))
# Code that only exists for WebAssembly is not part of the build.
WASM_CLIPPY = Stage("wasm-clippy", "make lint-components", "build", (PLUGINS,))
LINTS = [FORMAT, LICENCES, LINTERS, WASM_CLIPPY]


def nextest(arguments: str) -> str:
    report = "target/nextest/ci/junit.xml"
    return f"""rm -f {report}; trap '[ ! -f {report} ] || mv {report} "$JUNIT"' EXIT
        {TESTING} $(tests/tools/nextest.sh) run --profile ci {arguments}"""


def rust(tests: str, options: str = "") -> str:
    """The command that runs the tests of a filter."""
    return nextest(f"--binaries-metadata target/programs.json -E {shlex.quote(tests)} {options}")


def python(
    folder: str, minutes: float, subject: str, files: str = "", distant: str = "", install: str = ":", within: str = ""
) -> Suite:
    """The suite in a folder below `tests`. It is named after the last part of the path."""
    command = f'{install}; PYTEST_ADDOPTS="--junitxml=$JUNIT" {TESTING} tests/tools/suite.sh tests/{folder} {within}'
    return Suite(
        folder.rpartition("/")[2],
        command,
        "tests",
        (READY, PYTEST),
        files=tuple(files.split()),
        subject=(f"tests/{folder}", *subject.split()),
        distant=tuple(distant.split()),
        minutes=minutes,
    )


# The filters of the Rust tests that are not part of `make test`. A new test is part of it until a suite names it.
ELSEWHERE: list[str] = []


def stories(
    name: str,
    minutes: float,
    modules: str,
    subject: str,
    files: str = "",
    also: str = "none()",
    needs: tuple[Stage, ...] = (),
    options: str = "",
) -> Suite:
    """These modules of tests/blackbox without their stories on virtual time, and the tests of the filter `also`."""
    names = modules.split()
    tests = f"((binary(=blackbox) & test(/^({'|'.join(names)})::/)) - test(/::on_virtual_time$/)) | {also}"
    ELSEWHERE.append(f"({tests})")
    return Suite(
        name,
        rust(tests, options),
        "tests",
        (READY, TOOLS, *needs),
        files=tuple(files.split()),
        subject=(*(f"tests/blackbox/{it}[./]*" for it in names), *subject.split()),
        minutes=minutes,
    )


OTHERS = [
    stories(
        "group",
        minutes=4,
        modules="""access backup budgets daemon_lifecycle distant_members lost_files machine_faults multiplexing
                   operator secrets slow_links storage_faults tls""",
        subject="host/group host/base host/api/http host/api/listener host/portolan/src tests/bench",
        # The tests of the benchmark's clients start etcd.
        also="binary(=bench)",
    ),
    stories(
        "clusters",
        minutes=14,
        modules="""cluster_tls engine_suite incidents maintenance placement redis_by_hand redis_clusters redis_engine
                   redis_harness redis_identity redis_import redis_links redis_transfer remedies replica_sets resharding
                   shards_forks shards_kvrocks shards_operations shards_proxied""",
        subject="""host/clusters host/api/sentinel host/cli/commands/src/maintenance* tests/faults/cluster_faults
                   tests/faults/resharding""",
        also="binary(=cluster_faults) | binary(=resharding)",
    ),
    stories(
        "balancing",
        minutes=4,
        modules="balancing",
        subject="""host/clusters/shards/src/load* host/clusters/shards/src/moves/plans* plugins/hot-slots
                   host/clusters/shards/src/moves/balancer* plugins/spread plugins/drain""",
    ),
    stories(
        "dns",
        minutes=3,
        modules="""dns dns_cookies dns_differential dns_dnssec dns_line_data dns_nested_lines dns_observers dns_outages
                   dns_policies dns_records dns_survivor dns_tsig dns_uplinks dns_vendors dns_zones_come_and_go""",
        subject="host/dns host/wire",
    ),
    stories(
        "sites",
        minutes=3,
        modules="demo sites",
        subject="""host/sites host/cli/commands/src/demo* host/cli/commands/src/sites* host/status/timeline
                   host/status/troubles/src/recorder* plugins/patroni""",
        needs=(PATRONI,),
    ),
    stories(
        "resources",
        minutes=3,
        modules="site_resources",
        subject="""host/sites host/cli/commands/src/sites* plugins/patroni plugins/http wit/site-0.1.0
                   tests/plugins/hostile/guest-resource""",
        needs=(PATRONI,),
    ),
    stories(
        "twins",
        minutes=2,
        modules="",
        subject="host/clusters/shards/src/control/decide* tests/faults/twins",
        also="binary(=twins)",
        needs=(PATRONI,),
    ),
    stories(
        "commands",
        minutes=3,
        modules="command_line dashboard desired_state search timeline tours",
        subject="host/cli host/api host/status host/portolan",
        files="README*.md docs/*.md docs/guides docs/zh",
        needs=(PATRONI, HELM),
    ),
    stories(
        "sandbox",
        minutes=2,
        modules="""notifiers plugin_compiler plugin_group plugin_index plugin_registry plugin_trust plugins
                   plugins_included""",
        subject="host/wasm host/status/alerts wit plugins/sdk plugins/telegram plugins/wecom tests/plugins/hostile",
        also="binary(=hostile)",
    ),
    stories(
        "providers",
        minutes=2,
        modules="dns_alidns dns_provider_test",
        subject="""plugins wit host/wasm/sandbox host/dns/steering/src/connections* tests/plugins/conformance
                   tests/stand-ins/vendors""",
        also="binary(=conformance) | binary(=provider) | binary(=server)",
        needs=(VENDOR_SDKS, GO_PLUGINS),
    ),
    stories(
        "examples",
        minutes=8,
        modules="plugin_authors",
        subject="examples/plugins host/cli/authoring wit plugins/sdk tests/blackbox/notifiers[./]*",
        also="test(/^notifiers::plugin_authors/)",
        options="--run-ignored all --test-threads 3",
    ),
    python(
        "plugins/libraries",
        minutes=15,
        subject="plugins/lexicon examples/plugins",
        files="wit tests/tools/conda.sh",
    ),
    python(
        "interfaces/console",
        minutes=3,
        subject="host/api/console host/api/types host/group/access host/cli/commands/src/session/contexts*",
        files="docs/openapi.json docs/sign-in.md",
        install="tests/tools/npm.sh tests/interfaces/console",
    ),
    python(
        "interfaces/api",
        minutes=2,
        subject="host/api/http host/api/types host/base/trace host/portolan/src",
        within=OWN_NETWORK,
    ),
    python("interfaces/clients", minutes=1, subject="docs/openapi.json", install="tests/interfaces/clients/setup.sh"),
    python(
        "interfaces/gateways",
        minutes=1,
        subject="host/cli/commands/src/gateways* host/api/types/src/client* host/dns/steering-store/src/records*",
        files="docs/gateways.md",
    ),
    python(
        "interfaces/monitoring",
        minutes=1,
        subject="examples/monitoring host/status/troubles host/*metrics.rs host/*telemetry.rs",
    ),
    python(
        "interfaces/sentinel",
        minutes=1,
        subject="host/api/sentinel",
        files="docs/guides/replace-sentinel.md",
        install="tests/tools/npm.sh tests/interfaces/sentinel; tests/python.sh tests/interfaces/sentinel",
        within=OWN_NETWORK,
    ),
    python(
        "packaging/package",
        minutes=3,
        subject="host/portolan/package host/portolan/src",
        files="host/portolan/Cargo.toml .github",
        # The packages contain them.
        distant="docs examples README.md CHANGELOG.md LICENSE",
    ),
    Suite(
        "wit",
        f"{WHEN_IDLE} tests/plugins/wit/check.sh",
        "lint",
        # After the build, because both take cargo's lock.
        (READY,),
        files=("wit", "tests/plugins/wit", *INSTALLERS),
        minutes=0.5,
    ),
    # Its tests derive the inputs of the other suites from the whole checkout.
    python("tools/gate", minutes=0.5, subject="", files=".ci .cargo Cargo.toml */Cargo.toml", distant="*"),
]

CORE = [
    Stage(name, rust(tests), "tests", (READY,))
    for name, tests in {
        "units": f"not (binary(=blackbox) | binary(=faults) | {' | '.join(ELSEWHERE)})",
        "virtual-time": "test(/::on_virtual_time$/)",
        "stories": f"(binary(=blackbox) | binary(=faults)) - test(/::on_virtual_time$/) - ({' | '.join(ELSEWHERE)})",
    }.items()
]

BY_NAME = {stage.name: stage for stage in [*LINTS, BUILD, READY, *CORE, *OTHERS]}
