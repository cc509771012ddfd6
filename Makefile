# Three commands matter: `make run`, `make check` and `make test`. Every build is one of the whole workspace: with `-p`,
# cargo would choose other features for some dependencies, and build all that needs them once more.

# The plugins in Rust. The build of host/wasm/included finds them in the same way, and embeds them in the program.
PLUGINS   := $(patsubst plugins/%/src/manifest.json,%,$(wildcard plugins/*/src/manifest.json))
GUESTS    := sandbox-guest sandbox-guest-notifier sandbox-guest-policy sandbox-guest-steering
DIST      := plugins/dist
WASM      := wasm32-wasip2
# One process per test where cargo-nextest is installed, cargo's own runner otherwise.
RUNNER    := $(shell MAKEFLAGS= cargo nextest --version >/dev/null 2>&1 && echo nextest run || echo test)
# The commit that `make upgrade-test` upgrades from.
LAST_RELEASE := aca07ea
# The suites whose clients are not written in Rust.
SUITES    := console api clients gateways monitoring sentinel
# A daemon compiles plugins at the lowest priority. Beside tests at the usual one, that would get next to no processor.
TESTING   := nice -n 12
# One suite or one run of the tests in Rust at a time. Each fills two cores, and would starve the others' daemons.
IN_TURN   := flock --close target/suite.lock $(TESTING)
SUITE     := $(IN_TURN) tests/suite.sh
# Runs a command in a network that has only loopback.
OWN_NETWORK := unshare --map-root-user --net sh -c 'ip link set lo up && exec "$$@"' -
# The test programs that mostly wait for daemons and servers. Without `command`, the daemon is not built, and cargo
# builds most dependencies once more.
WAITING   := command blackbox cluster_faults faults
# Repeats what has failed in the runs of nextest, which is thousands of lines above.
FAILURES  := grep -sh -A1 ' panicked at ' target/run-*.log | cut -c-400; grep -shE '^ +(FAIL|TIMEOUT|SIG[A-Z]+) ' target/run-*.log | sort -u
# Options of a make that does all its jobs at once, and reports every failure.
AT_ONCE   := --jobs --keep-going --output-sync --no-print-directory
# For work that nothing waits for. It gets the processor when builds and tests leave it idle.
WHEN_IDLE := chrt --idle 0
# Has clippy compile our crates, so that nothing is compiled twice to be linted and tested.
CLIPPY    := --config 'build.rustc-workspace-wrapper="clippy-driver"'
# Property tests and faults are the same in each run. `PROPTEST_RNG_SEED=7 make test` tries others.
export PROPTEST_RNG_SEED ?= 1
test: export PORTOLAN_FAULTS_SEED ?= $(PROPTEST_RNG_SEED)

.PHONY: $(SUITES) program daemon screenshots openapi package package-test upgrade-test install-test
.PHONY: go-plugins check touched-tests rust-tests both-runs other-programs python-packages client-tools sentinel-clients
.PHONY: run test conformance examples wit fuzz doc sdk fixtures simulate faults bench gate lint format licences linters plugins guests targets packages powerdns valkey fmt clean

## Build everything and start a group of one on 127.0.0.1:8420, its data in ./portolan-data, that also
## answers DNS queries on 127.0.0.1:8453, with the lines of examples/lines.txt. Plugins that are built anew run at once.
run: plugins
	cargo build --workspace --bin portolan
	PORTOLAN_DNS_LINES=examples/lines.txt PORTOLAN_PLUGINS_TRUST=directory \
	  target/debug/portolan serve --plugins $(DIST) --dns-listen 127.0.0.1:8453

## Formatting, lints, and the tests of the crates that have changed since the upstream branch, or since `BASE=COMMIT`.
## Without either, since the last commit. Needs cargo-nextest.
check:
	@$(MAKE) $(AT_ONCE) SETUP=packages format licences linters touched-tests

touched-tests: packages guests
	MAKEFLAGS= CLIPPY_ARGS=-Dwarnings tests/touched.py \
	  $(or $(BASE),$$(git rev-parse --verify --quiet @{upstream} 2>/dev/null || echo HEAD)) $(CLIPPY)

## All tests: units, and the real daemon against real servers and real clients. Installing overlaps with building.
test:
	@rm -f target/run-*.log
	@$(MAKE) $(AT_ONCE) SETUP=packages FIRST='$(WAITING)' rust-tests $(SUITES) $(LINTS) || { $(FAILURES); false; }
	@tests/setup.sh skipped

# Tests get no MAKEFLAGS, because some run make and read what it prints.
rust-tests: daemon guests go-plugins python-packages
	PORTOLAN_SANDBOX_CACHE_DIR=target/debug/compiled-plugins target/debug/portolan plugin compile $(DIST)
ifeq ($(RUNNER),test)
	MAKEFLAGS= $(TESTING) cargo test --workspace $(WRAPPER)
else
	cargo nextest list --workspace $(WRAPPER) $(WAITING:%=--test %) \
	  --list-type binaries-only --message-format json >target/waiting.json
	@$(MAKE) --output-sync=none both-runs other-programs
endif

# The waiting tests run first, and the other programs are compiled meanwhile. The first run takes its programs from a
# list, so that it does not wait for the lock of that build. The second one has all other tests.
both-runs: SHELL := bash -o pipefail
both-runs:
	export MAKEFLAGS=; $(IN_TURN) cargo nextest run --binaries-metadata target/waiting.json 2>&1 | tee target/run-1.log; \
	  first=$$?; cargo test --workspace $(WRAPPER) --no-run --quiet && \
	  $(IN_TURN) cargo nextest run --workspace $(WRAPPER) --filterset 'all() ${WAITING:%=- binary(=%)}' 2>&1 | \
	  tee target/run-2.log && exit $$first
other-programs:
	$(WHEN_IDLE) cargo test --workspace $(WRAPPER) --no-run --quiet

# Ahead of the tests that need them, which would hold up others meanwhile. After a failure, those try again and fail.
python-packages: packages
	-tests/python.sh tests/python
	-tests/python.sh tests/oracle
	-tests/python.sh tests/vendors/moto --no-deps
	-tests/valkey/install.sh

## The console in Chromium; generated clients of the API; the gateways with lego, certbot and Pebble; dashboards and
## alerts with Prometheus.
console clients gateways monitoring: daemon
	$(SUITE) $@

clients: client-tools
client-tools: packages
	tests/clients/setup.sh

## The Sentinel port with real clients, and beside a real Sentinel, in a network of its own.
sentinel: daemon sentinel-clients
	$(SUITE) sentinel $(OWN_NETWORK)
sentinel-clients: packages target/sentinel-tools/package-lock.json
	tests/python.sh tests/sentinel

console: target/console-tools/package-lock.json
target/%-tools/package-lock.json: tests/%/package.json
	mkdir -p $(@D) && cp $< $(@D)
	npm install --silent --no-audit --no-fund --ignore-scripts --prefix $(@D) && touch $@

## Run the console's tests, and have them write the screenshots in docs/console anew.
screenshots: export PORTOLAN_SCREENSHOTS := 1
screenshots: console

## The API against its description, in a network of its own: `SCHEMATHESIS='--max-examples 100' make api` fuzzes more.
api: daemon
	$(SUITE) api $(OWN_NETWORK)

## The packages under a real systemd, and the commands of the manifests. Needs root, so only the gate includes it.
package-test: daemon
	$(SUITE) package

## A loaded group of three of the last release, which is built from git, is upgraded one member at a time. `OLD=FILE`
## takes a ready program instead. The gate does not include it.
upgrade-test: packages
	cargo build --workspace --bin portolan --test command
	old=$(if $(OLD),$(abspath $(OLD)),$$(tests/last-release.sh $(LAST_RELEASE))) && PORTOLAN_OLD_BIN=$$old \
	  cargo test --workspace --test command --test blackbox upgrades::rolling -- --ignored --nocapture

## `cargo install` builds the last commit in an empty home, and that program changes a record at PowerDNS. The gate does
## not include it.
install-test: daemon
	program=$$(tests/install.sh) && PORTOLAN_BIN=$$program \
	  cargo test --workspace --test command --test blackbox plugins_included::the_bare_program

daemon: packages plugins program

# With a test, so that no dependency gets other features than in `make test`.
program: targets
	cargo build --workspace $(WRAPPER) --bin portolan $(patsubst %,--test %,$(or $(FIRST),command))

## The conformance suite of the providers, or of one: `make conformance PROVIDER=alidns`.
conformance: packages plugins go-plugins
	cargo $(RUNNER) --workspace --test command --test conformance $(PROVIDER)

## The example plugins in all languages, built as their authors would. `make test` has the one in Rust.
examples: packages plugins
	cargo build --workspace $(WRAPPER) --bin portolan
	cargo test --workspace $(WRAPPER) --test blackbox plugin_authors -- --include-ignored

## Write docs/openapi.json and docs/reference anew, after a change of the API, a command or an option.
openapi:
	PORTOLAN_OPENAPI=1 cargo $(RUNNER) --workspace --lib --test command --test documentation _is_current

## The interfaces in wit/, as wasm-tools, wit-bindgen, componentize-py and jco read them. Needs Node.js 20.
wit: packages
	$(WHEN_IDLE) tests/wit/check.sh

## libFuzzer on each parser of foreign input, a minute each: `make fuzz TARGETS=dns SECONDS=3600`. What breaks a rule
## is kept in the corpus, target/fuzz, and fails every later run. Needs a C++ compiler.
fuzz:
	RUSTC_WORKSPACE_WRAPPER=$(CURDIR)/fuzz/rustc.sh cargo build --workspace --bin fuzz --features portolan-fuzz/libfuzzer
	@for target in $(or $(TARGETS),manifest component url dns dyndns json text zone import time state lines networks form search index proxy sentinel site); do echo "$$target"; \
	  target/debug/fuzz target/fuzz/$$target -artifact_prefix=target/fuzz/$$target/ -verbosity=0 -print_funcs=0 \
	    -print_final_stats=1 -timeout=10 -max_total_time=$(or $(SECONDS),60) || exit; done
ifeq ($(TARGETS),)
	go=$$(tests/conda.sh go) && CGO_ENABLED=0 "$$go" -C plugins/westcn test -fuzz . -fuzztime $(or $(SECONDS),60)s
endif

## The reference of the SDK, in target/doc/portolan_plugin.
doc:
	RUSTDOCFLAGS=-Dwarnings cargo doc --no-deps --all-features -p portolan-plugin

## The SDK and the crates that it needs, packed for a registry and built from the packages, in target/package.
sdk:
	cargo package --allow-dirty --all-features -p portolan-plugin -p portolan-rdata -p portolan-tsig -p portolan-credentials

## Keep what this release writes, in tests/fixtures: its messages, a member's data directory, and its interfaces.
## All later releases must accept them. What is there is never overwritten.
fixtures: packages plugins
	PORTOLAN_FIXTURES=1 cargo $(RUNNER) --workspace has_fixtures

## 100,000 runs of the simulation of survivor mode, some minutes. `make test` has 2,000 of them.
simulate:
	PORTOLAN_SEEDS=$(or $(SEEDS),100000) cargo $(RUNNER) --workspace --lib whatever_happens_lines_have_one_owner

## Seeded faults, ten minutes for each part; `make test` has short runs. In `PART=group`, members die, stand still,
## lose their disks, hear one another badly or not at all, and users hang up or fill the store.
## In `PART=clusters`, nodes of Kvrocks and Valkey die, return with less
## data or are cut off, while shards and replica sets fail over and slots move.
## `SECONDS=3600` goes on for an hour, `SEED=7` replays.
faults: export PORTOLAN_FAULTS_SECONDS := $(or $(SECONDS),600)
faults: export PORTOLAN_FAULTS_SEED := $(SEED)
faults: $(if $(filter group,$(PART)),,packages plugins)
	$(if $(filter-out group clusters,$(PART)),$(error PART is group or clusters))
	cargo build --workspace --bin portolan --test command
ifneq ($(PART),clusters)
	cargo test --workspace --test command --test faults -- --nocapture whatever_happens
endif
ifneq ($(PART),group)
	cargo test --workspace --test command --test cluster_faults -- --nocapture --test-threads 2
	@tests/setup.sh skipped
endif

## Compare with etcd and others in the same run: goals.md, growth.svg and etcd.json in target/bench. `BENCH=steer,idle`
## measures these parts alone: write, read, secure, probe, steer, move, vendor, large, query, plugin, watch, growth,
## isp (needs root), verify, lines, sentinel, sites, everyday or idle. `BENCH=pause` takes an hour, and runs only on request.
bench: packages guests
	@tests/setup.sh bench
	cargo build --release --workspace --bin portolan --bin bench
ifneq ($(findstring plugin,$(or $(BENCH),plugin)),)
	@GO=$$(tests/conda.sh go) || exit; export GO; \
	mkdir -p target/examples; cd target/examples; for language in rust c go js js-fetch python; do \
	  [ -d $$language ] || ../release/portolan plugin new --lang $$language $$language; \
	  ../release/portolan plugin build $$language || exit; done
endif
	ulimit -n $$(ulimit -Hn); etcd=$$(tests/bench/etcd.sh) && ETCD=$$etcd target/release/bench $(BENCH:%=--operations %)

## All of `make lint wit test package-test` at once. No test may skip itself.
gate: export PORTOLAN_TESTS_STRICT := 1
gate: export CLIPPY_ARGS := -Dwarnings
gate: SUITES += package-test
gate: LINTS := format licences linters wit
gate: export WRAPPER := $(CLIPPY)
gate: test

## Formatting, lints, licences.
lint: format licences linters
	cargo clippy --workspace --all-targets -- -D warnings

# Where they run beside the set-up, they wait for the compiler and Python.
format licences linters: $(SETUP)

format:
	cargo fmt --all --check

## Licences, bans and sources of all crates. Advisories need the network: see deny.toml.
licences:
	deny=$$(tests/conda.sh cargo-deny) && "$$deny" --locked --workspace --all-features check licenses bans sources

## shellcheck, ruff, mypy, ESLint and `go vet`.
linters:
	$(WHEN_IDLE) tests/lint/check.sh

## Build the components, providers and migration policies, into plugins/dist.
plugins: targets
	cargo build --target $(WASM) --profile plugin $(PLUGINS:%=-p portolan-%)
	@mkdir -p $(DIST)
	@for plugin in $(PLUGINS); do \
	  cp -u "target/$(WASM)/plugin/portolan_$$(echo $$plugin | tr - _).wasm" $(DIST)/$$plugin.wasm; done

## The provider in Go, into target/go-plugins. It is compiled once here, and not by each test that loads it.
go-plugins: program
	tests/go-plugins.sh

## The plugins that misbehave in the tests. With the others, so that no dependency gets other features.
guests: plugins
	cargo build --target $(WASM) --profile plugin $(patsubst %,-p portolan-%,$(PLUGINS) $(GUESTS))

## A .deb, an .rpm and an SBOM, in target/dist. `make package FORMATS=deb` needs no rpmbuild.
package: targets
	cargo build --locked --release --workspace --bin portolan
	host/portolan/package/build.sh target/dist $(or $(FORMATS),deb rpm)

## What a fresh machine lacks: the compiler's targets, and the servers that tests need.
targets:
	@tests/setup.sh build
packages: targets
	@tests/setup.sh test

## A PowerDNS on loopback with temporary data, for the tour in the README. Ctrl-C stops it.
powerdns: packages
	cargo build -q --workspace --bin powerdns
	target/debug/powerdns

## Eight empty Valkey servers on loopback with temporary data, to make a cluster of. Ctrl-C stops them.
valkey:
	cargo build -q --workspace --bin valkey
	target/debug/valkey

fmt:
	cargo fmt --all

clean:
	cargo clean
	rm -rf $(DIST)
