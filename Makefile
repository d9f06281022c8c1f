# engram. `make serve` and `make test` do all the set-up they need; nothing is installed outside this folder.
#
# make serve            run a node on 127.0.0.1:3000, data in ./data (settings: docs/settings.md)
# make test             the quick tests; ARGS='tests/api -k search': those, however long they take
# make verify           what CI runs: all checks and tests, but drills and extras only if their files changed since `make verify-all`
# make verify-all       everything; updates .ci/verified.json if it passes
# make stress           ARGS=tests/x.py: those tests ROUNDS=20 times beside a busy loop, to bring out a race
# make durations        how long the tests took: by folder, and the slowest
# make coverage         all tests, and which lines of engram they reach
# make frameworks       the client's adapters with the agent frameworks they are for, in an environment of their own
# make hosts            the hooks with the real Claude Code and Codex and a mock model, in a network namespace without a network
# make console          the console in Chromium, its scripts checked before; PICTURES=1: take the pictures of the manual
# make client-ts        the TypeScript client: format, lint, types, package, and its tests under Deno and Node
# make charts           the Helm chart by Helm and by the schemas of Kubernetes; ARGS=--write: write the manifests that it makes
# make docs             build the manual as a site, in site/; ARGS=serve: read it at 127.0.0.1:8000
# make reference        write the generated pages of docs/ from the code
# make dist             dist/: the wheels and source archives of server and client, and the npm package
# make package          install those wheels with the newest of what they need, and run the README, the tutorial and the demo
# make publish          upload dist/ to PyPI and npm, from a tagged commit (CONTRIBUTING.md)
# make sbom             dist/: also what an image or an installation of the server contains, as CycloneDX
# make audit            ask PyPI whether holes are known in what is pinned; mirrors do not know that
# make fix              format, and repair what the linter can repair
# make property         the property tests, long
# make simulate         clusters in one thread: SEED=7 repeats one, COUNT=200000 JOBS=2 runs many; ARGS=--commands: operators' orders
# make disk             the log's file on a failing disk: TRIALS=100000
# make histories        record what clients see of a cluster under faults, and judge it
# make mutants          break engram in one place at a time, and see that a test notices
# make soak             every kind of request for as long as you like, each promise checked: MINUTES=60 ARGS='--fronts 2' or '--nodes 3'
# make crash            kill -9 a server under load, 20 rounds
# make drill-forgetting delete, then look for the text in every file
# make drill-projections lose, break and put back Redis, LanceDB and the read models under load: ROUNDS=30 SEED=7
# make drill            hurt a cluster under load in every way that it has to stand, and plot how soon it writes again
# make drill-upgrade    upgrade clusters of the released version under load: ROUNDS=10 SEED=7; UPGRADE_FROM=81004bc
# make drill-cells      two clusters behind nginx, with S3: move users under kills, back up, restore, read with DuckDB (docs/scaling.md)
# make cluster          three nodes in containers: build, form the cluster, verify it, take it down (needs Docker)
# make bench            measure, and write benchmarks/results/
# make peers            keep and find notes beside LangGraph's SqliteStore and mem0, in an environment of their own
# make recall           measure how well memories are found, where the data is at hand
# make quality          the same over HTTP, on LongMemEval, LoCoMo and BEAM: which aims are met, with a picture
# make pins             write requirements/*.txt anew from pyproject.toml; ARGS=--keep: only the hashes
# make clean            remove what the commands above made, but no data

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

VENV := .venv
BIN := $(VENV)/bin
PIP := $(BIN)/python -m pip --disable-pip-version-check --quiet
# The long ones show each package as they come to it. Pins are complete, so nothing is installed that they do not name (--no-deps).
# Python compiles what it imports: to compile all of it takes a quarter of the time (--no-compile).
INSTALL := $(BIN)/python -m pip --disable-pip-version-check install --no-compile --progress-bar off
SHOWN := | awk '/^(Collecting|Installing)/ { print "  " $$1, $$2; fflush() }' >&2
ROUNDS ?= 20
SEED ?= 1
COUNT ?= 1
TRIALS ?= 1000
JOBS ?= 1
MINUTES ?= 60
VERSION := $(shell sed -n 's/^__version__ = "\(.*\)"/\1/p' engram/__init__.py)

# One thread: the matrices are small, and a second one only takes the core from the event loop.
export OPENBLAS_NUM_THREADS := 1
export PYTHONDONTWRITEBYTECODE :=

.PHONY: help setup serve test verify verify-all stress durations format-check lint types imports frameworks hosts charts console client-ts docs reference dist publish package sbom audit coverage bench-once fix property simulate disk \
	histories mutants soak crash drill-forgetting drill-projections drill drill-upgrade drill-cells cluster bench peers recall quality pins clean

help:
	@sed -n '3,/^$$/s/^# //p' Makefile

setup: $(VENV)/dev.stamp

$(BIN)/python:
	@python= ; \
	for candidate in $${PYTHON:-} python3.11 python3.12 python3.13 python3; do \
		if $$candidate -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then python=$$candidate; break; fi; \
	done; \
	if [ -z "$$python" ]; then \
		echo 'engram needs Python 3.11 or newer: none was found on PATH. Name one: make PYTHON=/path/to/python' >&2; exit 1; \
	fi; \
	echo "setting up $(VENV) with $$($$python --version)" >&2; \
	$$python -m venv $(VENV) || { \
		rm -rf $(VENV); echo "$$python has no venv module; on Debian or Ubuntu: apt install python3-venv" >&2; exit 1; }

# The client needs nothing that the node does not, so that the examples run beside `make serve` as they are.
$(VENV)/runtime.stamp: requirements/runtime.txt requirements/build.txt pyproject.toml client/pyproject.toml | $(BIN)/python
	@echo 'installing what engram runs on, in $(VENV): some 60 packages, one to three minutes the first time' >&2
	@$(INSTALL) --no-deps --require-hashes -r requirements/runtime.txt -r requirements/build.txt $(SHOWN)
	@$(PIP) install --no-deps --no-build-isolation --editable . --editable client
	@touch $@

$(VENV)/dev.stamp: requirements/dev.txt $(VENV)/runtime.stamp
	@echo 'installing what the tests and checks need: another minute' >&2
	@$(INSTALL) --no-deps --require-hashes -r requirements/dev.txt $(SHOWN)
	@touch $@

$(VENV)/bench.stamp: requirements/bench.txt $(VENV)/dev.stamp
	@echo 'installing what the plots need' >&2
	@$(PIP) install --no-deps --require-hashes -r requirements/bench.txt
	@touch $@

# Environments for tools and frameworks that are large, or need other versions: each sees what $(VENV) has, and has its own besides.
# OpenTelemetry has no `__init__.py`, so that its modules of two versions would be mixed.
ENVIRONMENTS := frameworks peers charts browser typescript audit cells hosts docs
$(ENVIRONMENTS:%=$(VENV)/%.stamp): $(VENV)/%.stamp: requirements/%.txt $(VENV)/dev.stamp
	@echo 'installing requirements/$*.txt: up to a minute' >&2
	@rm -rf $(VENV)/$* && $(BIN)/python -m venv --without-pip $(VENV)/$*
	@$(BIN)/python -c 'import sysconfig; print("import site; site.addsitedir(%r)" % sysconfig.get_path("purelib"))' \
		> "$$(echo $(VENV)/$*/lib/python3*/site-packages)/engram.pth"
	@$(PIP) --python $(VENV)/$*/bin/python install --no-compile --no-deps --ignore-installed --require-hashes -r requirements/$*.txt
	@for package in $(VENV)/$*/lib/python3*/site-packages/opentelemetry; do [ ! -d "$$package" ] || touch "$$package/__init__.py"; done
	@touch $@

# Building a release needs neither engram's dependencies nor the test tools.
RELEASE_BIN := $(VENV)/release/bin
$(VENV)/release.stamp: requirements/release.txt | $(BIN)/python
	@echo 'installing what builds the packages' >&2
	@rm -rf $(VENV)/release && $(BIN)/python -m venv --without-pip $(VENV)/release
	@$(PIP) --python $(RELEASE_BIN)/python install --no-compile --no-deps --require-hashes -r requirements/release.txt
	@touch $@

serve: $(VENV)/runtime.stamp
	@exec $(BIN)/python -m engram serve

# In several processes (tests/conftest.py): the tests of a module stay together, as they share its servers.
PARALLEL := -n auto --dist loadfile --no-loadscope-reorder -p tests.running.durations

test: $(VENV)/dev.stamp
	@$(if $(ARGS),,echo 'the quick tests: two minutes on two cores; make verify runs the others, too' >&2)
	$(BIN)/python -m pytest $(or $(ARGS),$(PARALLEL) --maxprocesses $$(getconf _NPROCESSORS_ONLN))

EXPENSIVE_CHECKS = $(shell $(BIN)/python -m tools.verified due)

# The checks run beside one another: some wait for the network, or for a server. What one prints is shown when it ends.
# The tests come last, so that their closing line is at the end of what a reader sees.
verify: $(VENV)/dev.stamp
	@echo 'beside the usual checks: $(or $(EXPENSIVE_CHECKS),nothing)' >&2
	@THOROUGH=1 $(MAKE) --no-print-directory -j3 $(if $(filter output-sync,$(.FEATURES)),--output-sync=target) \
		format-check lint types imports docs package $(filter-out drills,$(EXPENSIVE_CHECKS))
	THOROUGH=1 $(BIN)/python -m pytest $(PARALLEL) $(if $(filter drills,$(EXPENSIVE_CHECKS)),tests,-m 'not drill')

verify-all: EXPENSIVE_CHECKS = drills frameworks hosts client-ts console charts bench-once
verify-all: verify
	$(BIN)/python -m tools.verified record

stress: $(VENV)/dev.stamp
	@$(if $(ARGS),,echo 'name the tests: make stress ARGS=tests/log/test_driver.py' >&2; exit 2)
	@while :; do :; done & trap "kill $$!" EXIT; \
	for round in $$(seq $(ROUNDS)); do echo "round $$round of $(ROUNDS)" >&2; $(BIN)/python -m pytest -q -x $(ARGS); done

durations: $(VENV)/dev.stamp
	@$(BIN)/python -m tests.running.durations

format-check: $(VENV)/dev.stamp
	$(BIN)/ruff format --check .

lint: $(VENV)/dev.stamp
	$(BIN)/ruff check .

types: $(VENV)/dev.stamp
	$(BIN)/mypy

imports: $(VENV)/dev.stamp
	$(BIN)/lint-imports --no-cache
	cd client && $(abspath $(BIN))/lint-imports --no-cache

frameworks: $(VENV)/frameworks.stamp $(VENV)/peers.stamp
	$(VENV)/frameworks/bin/python -m pytest tests/client/frameworks tests/examples/test_with_models.py $(ARGS)

hosts: $(VENV)/hosts.stamp
	$(VENV)/hosts/bin/python -m pytest tests/client/hooks/test_hosts.py $(ARGS)

SCRIPTS := engram/api/static/console

console: $(VENV)/browser.stamp
	cd $(SCRIPTS) && for step in 'fmt --check' lint 'check --no-remote --no-npm main.js'; do \
		DENO_NO_UPDATE_CHECK=1 $(abspath $(VENV))/browser/bin/deno $$step; done
	$(VENV)/browser/bin/python -m pytest tests/console $(ARGS)

# PyPI has Deno and Node for most machines; npm's registry is not needed. Where there is neither, nothing of this can be tested.
client-ts: $(VENV)/dev.stamp
	@if $(MAKE) --no-print-directory $(VENV)/typescript.stamp; then \
		$(VENV)/typescript/bin/python -m pytest tests/client/test_typescript.py $(ARGS); \
	else echo 'client-ts: skipped, as neither Deno nor Node could be installed: see above' >&2; fi

charts: $(VENV)/charts.stamp
	$(VENV)/charts/bin/python $(if $(filter --write,$(ARGS)),-m tools.manifests,-m pytest tests/deployment/test_chart.py $(ARGS))

docs: $(VENV)/docs.stamp
	NO_MKDOCS_2_WARNING=1 $(VENV)/docs/bin/python -m mkdocs $(or $(ARGS),build --strict)

reference: $(VENV)/dev.stamp
	$(BIN)/python -m tools.reference

# uv builds each wheel from its source archive, so an archive that lacks a file fails here.
dist: $(VENV)/release.stamp
	@rm -rf dist build/npm && mkdir -p build
	for project in . client; do \
		$(RELEASE_BIN)/uv build --quiet --no-cache --no-build-isolation --python $(RELEASE_BIN)/python --out-dir dist $$project; done
	$(RELEASE_BIN)/python client-ts/package.py $(abspath $(RELEASE_BIN))/deno build/npm
	@cp build/npm/engram-js.tgz dist/engram-js-$(VERSION).tgz && ls dist

# A version can never be uploaded again, so everything that can be checked is checked before the first upload.
publish:
	@[ -z "$$(git status --porcelain)" ] || { echo 'publish: commit or remove the changes that git status lists' >&2; exit 1; }
	@git tag --points-at HEAD | grep -qx 'v$(VERSION)' || { echo 'publish: tag this commit first: git tag v$(VERSION)' >&2; exit 1; }
	@[ -n "$${UV_PUBLISH_TOKEN:-}" ] || { echo 'publish: set UV_PUBLISH_TOKEN to an API token of PyPI' >&2; exit 1; }
	@npm whoami >/dev/null || { echo 'publish: install npm, and log in: npm login' >&2; exit 1; }
	$(MAKE) --no-print-directory package
	$(RELEASE_BIN)/uv publish dist/*.whl dist/*.tar.gz
	npm publish ./dist/engram-js-$(VERSION).tgz

package: dist $(VENV)/dev.stamp
	$(BIN)/python -m tests.installation

# The image has the same packages from the same pins; what its base image has besides, the maker of that one tells.
# Not validated: the tool takes minutes for that, and three seconds for the list.
sbom: dist $(VENV)/audit.stamp
	@rm -rf $(VENV)/installed && $(BIN)/python -m venv --without-pip $(VENV)/installed
	$(PIP) --python $(VENV)/installed/bin/python install --no-deps --require-hashes -r requirements/runtime.txt
	$(PIP) --python $(VENV)/installed/bin/python install --no-deps dist/engram_server-*.whl
	$(VENV)/audit/bin/python -m cyclonedx_py environment --no-validate --pyproject pyproject.toml --output-reproducible \
		--output-file "$$(echo dist/engram_server-*.whl).cdx.json" $(VENV)/installed/bin/python

audit: $(VENV)/audit.stamp
	$(VENV)/audit/bin/python -m pip_audit --strict --disable-pip --require-hashes -r requirements/runtime.txt $(ARGS)

bench-once: $(VENV)/dev.stamp
	$(BIN)/python -m benchmarks.speed.bench_http --quick
	$(BIN)/python -m benchmarks.cluster.bench_transport --quick
	$(BIN)/python -m benchmarks.cluster.bench_consensus --quick
	$(BIN)/python -m benchmarks.cluster.bench_cluster --quick
	$(BIN)/python -m benchmarks.storage.bench_rebuild --quick
	$(BIN)/python -m benchmarks.speed.bench_events --quick
	$(BIN)/python -m benchmarks.speed.bench_client --quick
	$(BIN)/python -m benchmarks.speed.bench_revision --against HEAD --quick
	$(BIN)/python -m benchmarks.speed.bench_cost --quick
	$(BIN)/python -m benchmarks.speed.bench_keys --quick
	$(BIN)/python -m benchmarks.speed.bench_knowledge --quick
	$(BIN)/python -m benchmarks.speed.bench_learning --quick
	$(BIN)/python -m benchmarks.speed.bench_hook --quick
	$(BIN)/python -m benchmarks.scale.bench_many_users --quick

coverage: $(VENV)/dev.stamp
	THOROUGH=1 COVERED=1 $(BIN)/python -m pytest $(PARALLEL) tests --cov $(ARGS)
	@echo "covered of engram/, without the client: $$($(BIN)/coverage report --include='engram/*' --precision=1 --format=total) %"

fix: $(VENV)/dev.stamp
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

property: $(VENV)/dev.stamp
	HYPOTHESIS_PROFILE=deep $(BIN)/python -m pytest --timeout=0 tests/property tests/contracts tests/log/test_storage_model.py \
		tests/log/wire/test_codec.py tests/log/consensus/test_quorum.py tests/test_events.py $(ARGS)

simulate: $(VENV)/dev.stamp
	$(BIN)/python -m tests.simulation.run --seed $(SEED) --count $(COUNT) --jobs $(JOBS) \
		$(if $(PROJECTIONS),--projections) $(ARGS)

disk: $(VENV)/dev.stamp
	$(BIN)/python -m tests.disk.run --seed $(SEED) --trials $(TRIALS) $(ARGS)

histories: $(VENV)/dev.stamp
	$(BIN)/python -m tests.linearizability.run $(ARGS)

mutants: $(VENV)/dev.stamp
	$(BIN)/python -m tests.mutants.run $(ARGS)

soak: $(VENV)/dev.stamp
	$(BIN)/python -m tests.soak.run --minutes $(MINUTES) $(ARGS)

crash: $(VENV)/dev.stamp
	$(BIN)/python -m tests.crash.crash --rounds $(ROUNDS) $(ARGS)

drill-forgetting: $(VENV)/dev.stamp
	THOROUGH=1 $(BIN)/python -m pytest --timeout=0 tests/drills $(ARGS)

drill-projections: ROUNDS = 30
drill-projections: $(VENV)/dev.stamp
	$(BIN)/python -m tests.projection_drill.drill --rounds $(ROUNDS) $(if $(filter-out file,$(origin SEED)),--seed $(SEED)) \
		--out benchmarks/results $(ARGS)

drill: $(VENV)/bench.stamp
	$(BIN)/python -m tests.cluster.drill --out benchmarks/results $(ARGS)

drill-upgrade: ROUNDS = 1
drill-upgrade: $(VENV)/dev.stamp
	$(BIN)/python -m tests.cluster.upgrade_drill --rounds $(ROUNDS) $(if $(filter-out file,$(origin SEED)),--seed $(SEED)) $(ARGS)

drill-cells: $(VENV)/cells.stamp
	scripts/with-cell-programs.sh $(VENV)/cell-programs $(VENV)/cells/bin/python -m tests.cells.drill $(ARGS)

cluster:
	@scripts/cluster-try.sh

bench: $(VENV)/bench.stamp
	$(BIN)/python -m benchmarks.speed.bench_http $(ARGS)
	$(BIN)/python -m benchmarks.cluster.bench_transport
	$(BIN)/python -m benchmarks.cluster.bench_consensus
	$(BIN)/python -m benchmarks.cluster.bench_cluster
	$(BIN)/python -m benchmarks.storage.bench_rebuild
	$(BIN)/python -m benchmarks.speed.bench_events
	$(BIN)/python -m benchmarks.speed.bench_client
	$(BIN)/python -m benchmarks.storage.bench_redis
	$(BIN)/python -m benchmarks.speed.bench_as_of
	$(BIN)/python -m benchmarks.storage.bench_lance

peers: $(VENV)/peers.stamp
	$(BIN)/python -m benchmarks.speed.bench_peers $(ARGS)

recall: $(VENV)/dev.stamp
	$(BIN)/python -m benchmarks.recall.search_quality $(ARGS)
	$(BIN)/python -m benchmarks.recall.context_quality $(ARGS)
	$(BIN)/python -m benchmarks.recall.languages
	$(BIN)/python -m benchmarks.recall.knowledge_quality

quality: $(VENV)/bench.stamp
	scripts/run_quality_benchmarks.sh $(ARGS)

pins: $(BIN)/python
	$(BIN)/python requirements/pin.py $(ARGS)

clean:
	rm -rf $(VENV) .durations.json .coverage .hypothesis .mypy_cache .pytest_cache .ruff_cache .import_linter_cache build dist site ./*.egg-info
