# How to build, test and measure Usher. `make` alone lists the targets.

# The flags are part of SHELL, because the make of macOS (3.81) ignores .SHELLFLAGS.
SHELL := /bin/bash -euo pipefail
.DEFAULT_GOAL := help

GO ?= go
GOLANGCI_VERSION := 2.12.2
GOLANGCI := bin/golangci-lint-$(GOLANGCI_VERSION)

# Tests keep the caller's Go settings, so they reuse what `go run` and `go install` have compiled.
# The tool wrapper does not change the build cache's keys. GOFLAGS cannot hold a path with a space.
export GOFLAGS := $(filter-out -toolexec=%,$(shell $(GO) env GOFLAGS)) $(if $(word 2,$(CURDIR)),,-toolexec=$(CURDIR)/.ci/go-tool)
export GO

# What the longer targets take from the command line.
BASE ?= HEAD
SEEDS ?= 100
CASES ?= 10000
RACE ?=
BENCH ?= .
PKG ?= ./...
FUZZTIME ?= 30s
KILL_EVENTS ?= 1000000
SHOP ?=
SEED ?= 0
SCENARIO ?= .
USERS ?= 200000
RATE ?= 1000
EVENTS ?= 1
FAULTS ?= 0
PARTITIONS ?= 64
export RETRY ?=
CALM ?= 25s
RELEASES ?=
DAYS ?= 40
VISITORS ?= 5000
ERASURES ?= 3
AGAINST ?= e60301b4
export PLATFORMS_LAB ?= $(CURDIR)/bin/_platforms

# The settings of a release. Every package is compiled again for them.
STATIC := CGO_ENABLED=0 GOFLAGS='$(GOFLAGS) -trimpath'
# The race detector needs cgo.
race race-engine race-all race-all-build $(if $(RACE),sim): export CGO_ENABLED := 1
# Otherwise each test binary sleeps for a second before it exits.
race race-engine race-all: export GORACE := atexit_sleep_ms=0

WEB := internal/server/web
TEST := .ci/go-test
# Tests that run in one process trade memory for CPU time. Real nodes would inherit GOGC, and not tune it.
TEST_IN_PROCESS := GOGC=400 $(TEST)
# Outside CI, an unchanged package's tests are not repeated.
TEST_CACHED := $(if $(CI),,CACHE=true) $(TEST_IN_PROCESS)
LANES := .ci/lanes
# The flags are those of e2e/program.Build, which reuses this binary.
BUILD_TEST_BINARY := $(GO) build -ldflags='-s -w' -o bin/test/usher
# The linter's cache holds absolute paths, which its keys may lack. If clones
# shared it, nolint comments would be looked up in another clone's files.
LINT := GOGC=300 GOLANGCI_LINT_CACHE=$(CURDIR)/bin/lint-cache $(GOLANGCI) run

# Package lists. Those of e2e start real programs, except for sim and audit.
UNIT = $(shell $(GO) list ./... | grep -v '/e2e\(/\|$$\)')
# `make test` leaves the unit tests in and below these folders to `make test-rest`: the commands, and the tools
# and integrations around the engine. Most of them link and start a node. It runs those of every other package.
SLOW_FOLDERS := cmd bus/backup cluster/node/nodeconfig cluster/past cluster/recorded \
	$(addprefix internal/,bulk destination/preset ops report server/admin server/routes source testutil/testnode)
# The forwarder is an exception: live events pass it, and its tests need no node.
UNIT_REST = $(filter-out %/source/forward,$(shell $(GO) list $(SLOW_FOLDERS:%=./%/...)))
UNIT_SMOKE = $(filter-out $(UNIT_REST),$(UNIT))
E2E = $(shell $(GO) list ./e2e/... | grep -v '/e2e/\(sim\|audit\)$$' | grep -v '/e2e$$')
# The pure packages have no goroutines (TestStyle), so they cannot race.
IMPURE = $(filter-out %/rules %/audience %/membership %/session %/partition %/dryrun %/subject %/placement %/testutil/repo,$(UNIT))
# The packages whose own code or tests start goroutines or synchronize with them.
CONCURRENT = $(shell $(GO) list -f '{{.ImportPath}} {{.Dir}}' $(IMPURE) | while read -r package dir; do \
	if grep -qE '^\s+go |\.Go\b|AfterFunc|<-|"sync["/]' "$$dir"/*.go; then echo "$$package"; fi; done)
# Those of them that events and messages pass. Without SLOW_FOLDERS, they need none of the sources' large drivers.
ENGINE = $(shell printf '%s\n' $(filter-out $(UNIT_REST),$(CONCURRENT)) | grep -E '/usher/(actors|bus|cluster|internal/(base|broker|celfunc|destination|server/feed|tracker|wire))(/|$$)')
BENCHMARKED = $(sort $(dir $(shell grep -rl --include='*_test.go' --exclude-dir=bin --exclude-dir=node_modules --exclude-dir=sdks '^func Benchmark' .)))

# The tests of the packages e2e and e2e/sim that only `make test` runs.
SMOKE := '^TestReadme$$'
SIM_SMOKE := '^TestCases$$'
# The test that checks the simulation itself, by breaking each rule of the protocol.
SIM_MUTANTS := '^TestEachRuleMatters$$'
# The sizes of sim-rest. `make release-check` runs the tests' larger defaults.
SIM_SIZES := -losses=10 -upgrades=16 -lives=100 -varied=40 -properties=60
# Tests that repeat one path for many seeds, routes, roles or messages. Only `make race-all` runs them with the race detector.
REPETITIVE := '^Test(Campaigns|EveryRouteWith|RequireAuth|ForwardedIsNeverLocal|LargeBacklog|NoPatternIsSkipped)'
# The tests of package e2e/sim that `make sim` leaves to `make properties`.
PROPERTIES := '^Test(Property|Any|Equivalent|OrderOfFiles|NamesOfAudiences|UnrelatedAudience|AnotherTime|EachRuleMatters)'

# The targets that `make` lists first.
EVERYDAY := demo build test check lint sim e2e web site test-all

.PHONY: help
help:
	@targets=$$(awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)); \
	echo 'Everyday targets:'; \
	for target in $(EVERYDAY); do grep "^  $$target " <<<"$$targets"; done; \
	printf '\nSingle steps and long runs:\n'; \
	grep -v $(foreach target,$(EVERYDAY),-e '^  $(target) ') <<<"$$targets"

.PHONY: demo
demo: ## build Usher, and run three nodes, a shop and the console: FLAGS='--for 15m'
	@echo 'Building Usher. The first build downloads and compiles its libraries, which takes several minutes.'
	@$(BUILD_TEST_BINARY) -v ./cmd/usher 2>&1 | .ci/build-progress
	@echo 'Starting the demo.'
	@exec bin/test/usher demo $(FLAGS)

.PHONY: build
build: ## build bin/usher: static, without symbols for a debugger
	$(STATIC) $(GO) build -ldflags='-s -w' -o bin/usher ./cmd/usher

.PHONY: test-binary
test-binary:
	$(BUILD_TEST_BINARY) ./cmd/usher

.PHONY: test
test: ## the engine's unit tests, the README test, and a short simulation, differential test and kill test; needs only Go
	@$(LANES) 'fmt-check test-binary' 'unit-smoke smoke | idle: sim-smoke'

.PHONY: check
check: fmt-check $(GOLANGCI) ## lint and test the packages that differ from BASE=HEAD, and their dependents
	@packages=$$(.ci/changed $(BASE)); \
	$(LINT) $$packages; \
	$(TEST_CACHED) $$(grep -vE '^\./e2e(/|$$)' <<<"$$packages") -- -p 3 -parallel 8; \
	if grep -qx ./e2e/sim <<<"$$packages"; then $(MAKE) --no-print-directory sim SEEDS=20; fi

.PHONY: test-all
test-all: test test-rest ## test and test-rest

# The simulations use the CPU time that the other stages leave while they wait. In stage-e2e, the linter does.
.PHONY: test-rest
test-rest: ## the other unit tests and simulations, linter, race detector on the engine, chaos, browsers, SDKs, databases; installs what is missing (Debian, as root)
	@BESIDE_BROWSER=stage-unit AFTER_BROWSER=stage-race $(LANES) stage-e2e 'stage-static stage-network stage-clients | idle: stage-sim'

# The soak test is the longest step. The idle lane has the work without timeouts, and gets the CPU time that is left.
.PHONY: release-check
release-check: ## what test-all leaves out: the older releases, the race detector on every test, each benchmark once, more seeds, live alerts, all network faults, Kubernetes, the platforms, Firefox, WebKit, MySQL, growth, rolling upgrades, the soak test
	@RELEASES=all SEEDS=1000 $(LANES) 'test-binary | release-install' 'release-stages | soak | idle: race-all-build sim properties entities'

# The first stage mostly waits, and its faults need a quiet machine. The later ones need CPU.
.PHONY: release-stages
release-stages:
	@$(LANES) 'network pipeline rolling loads | alerts-live mysql kubernetes other-browsers growth' \
		'containers systemd windows bench-once | compat kill-mixed' race-all

.PHONY: soak
soak: bin/installed/chromium bin/installed/node ## an installation through DAYS=40 of shifted clock; a shorter run does not judge growth
	CHROMIUM=$$(command -v chromium) $(GO) test -count=1 -vet=off -v -timeout 2h -tags soak ./e2e/soak -days=$(DAYS)

.PHONY: network
network: bin/installed/network ## real network faults between three namespaces; needs root: SCENARIO=Isolated LASTING=120s
	$(TEST) ./e2e/network -- -tags network -v -timeout 1h -run '$(SCENARIO)' $(if $(LASTING),-lasting=$(LASTING))

.PHONY: other-browsers
other-browsers: bin/installed/other-browsers ## the shop's banner, its failover and a campaign's launch in Firefox and WebKit; needs root
	$(TEST) ./e2e/browsers -- -tags browsers -v

.PHONY: containers
containers: $(if $(PLATFORMS_DOCKER),,$(PLATFORMS_LAB)/ready) ## the manual's Docker and Compose commands; needs root, or an engine: PLATFORMS_DOCKER=unix:///var/run/docker.sock
	$(STATIC) $(TEST) ./e2e/platforms -- -tags platforms -v -timeout 30m -run '^Test(Containers$(if $(PLATFORMS_DOCKER),,|Box))'

.PHONY: systemd
systemd: $(PLATFORMS_LAB)/ready ## the manual's commands under systemd, for one node and for three hosts; needs root and the git history
	$(STATIC) $(TEST) ./e2e/platforms -- -tags platforms -v -timeout 30m -run '^TestSystemd'

.PHONY: windows
windows: $(PLATFORMS_LAB)/ready ## the quick start, restarts, a backup and a restore with usher.exe, under Wine; needs root
	$(STATIC) $(TEST) ./e2e/platforms -- -tags platforms -v -timeout 30m -run '^TestWindows'

.PHONY: mysql
mysql: bin/mysql ## a sync from a real MySQL server, with and without TLS
	$(TEST) ./e2e/mysql -- -tags mysql -v

.PHONY: pipeline
pipeline: SEEDS = 20
pipeline: bin/installed/python ## deploys, leader changes and outages between a stream and its workers, judged by a ledger: SEEDS=20 FIRST=1 PARALLEL=3
	$(TEST) ./e2e/pipeline -- -tags languages -v -timeout 0 -run '^TestOperations$$' \
		-first=$(or $(FIRST),1) -seeds=$(SEEDS) -parallel $(or $(PARALLEL),3)

.PHONY: alerts-live
alerts-live: bin/prometheus bin/prometheus-node-exporter ## real faults under a real Prometheus; needs root for a tmpfs; SPEEDUP=1 keeps the rules' delays
	$(TEST) ./e2e/alerts -- -tags alerts -parallel 6 -timeout 1h $(if $(SPEEDUP),-speedup=$(SPEEDUP))

# The stages of test-rest. Each is also a job of .github/workflows/ci.yml, so it must work on a new clone.
# A stage pairs suites that mostly wait with work that needs CPU.
.PHONY: stage-e2e stage-static stage-clients stage-unit stage-sim stage-race stage-network stage-long

# This stage tests the program as it is released.
stage-e2e:
	@$(STATIC) $(LANES) test-binary 'e2e-packages | e2e-root | idle: install lint'

# web-check rewrites files that Go embeds, so nothing that imports them compiles beside it.
stage-static:
	@$(LANES) 'web-check | alerts site workflows'

# Each lane uses about one core. AFTER_BROWSER and BESIDE_BROWSER name further steps for them.
stage-clients:
	@$(LANES) 'test-binary install' \
		'browser nextjs $(AFTER_BROWSER) | event-sdks databases languages pipeline-short nginx oidc schemathesis deployment compat kill-mixed-short $(BESIDE_BROWSER)'

stage-unit:
	@$(LANES) unit-rest

stage-sim:
	@$(LANES) sim-rest

stage-race:
	@$(LANES) race-engine

stage-network:
	@SCENARIO=Isolated $(LANES) test-binary network

# Only GitHub, where stages run in parallel, has the time for this one. release-check covers it too.
stage-long:
	@$(LANES) test-binary 'race | bench-once sim-mutants'

# Steps of `make test`.

.PHONY: fmt-check
fmt-check: ## fail if gofmt would change a file
	@files=$$(find . \( -name node_modules -o -path ./bin \) -prune -o -name '*.go' -exec "$$($(GO) env GOROOT)/bin/gofmt" -l {} +); \
	if [ -n "$$files" ]; then echo "not formatted by gofmt:"; echo "$$files"; exit 1; fi

.PHONY: unit-smoke
unit-smoke: ## the tests outside e2e and SLOW_FOLDERS
	@$(TEST_CACHED) $(UNIT_SMOKE) -- -p 3 -parallel 8

# The seeds and cases follow those of sim-rest.
.PHONY: sim-smoke
sim-smoke: ## a short run of the main simulation and the main differential test
	$(TEST_IN_PROCESS) ./e2e/sim -- -run $(SIM_SMOKE)'|^Test(Simulation|Differential)$$' -timeout 1h \
		-first=101 -seeds=10 -firstcase=900 -cases=150

.PHONY: smoke
smoke: ## the README's commands and a short kill test, with the real binary
	$(TEST) ./e2e -- -run $(SMOKE)'|^TestKill$$' -kill.events=4000

# Steps of `make test-rest`.

.PHONY: lint
lint: $(GOLANGCI) ## golangci-lint at the pinned version; includes go vet and files behind build tags
	$(LINT) ./...

.PHONY: unit-rest
unit-rest: ## the tests of SLOW_FOLDERS
	@$(TEST_IN_PROCESS) $(UNIT_REST) -- -p 3 -parallel 8

.PHONY: sim-rest
sim-rest: ## all simulations and differential tests, the property tests and the auditor's tests
	$(TEST) ./e2e/audit
	$(TEST_IN_PROCESS) ./e2e/sim -- -skip $(SIM_SMOKE)'|'$(SIM_MUTANTS) -timeout 2h $(SIM_SIZES)

.PHONY: sim-mutants
sim-mutants: ## that the simulation detects each broken protocol rule
	$(TEST_IN_PROCESS) ./e2e/sim -- -run $(SIM_MUTANTS) -timeout 30m

.PHONY: e2e e2e-root e2e-packages
e2e: e2e-root e2e-packages ## the other tests with real binaries and servers: faults, failover, upgrades, a short chaos run

e2e-root:
	$(TEST) ./e2e -- -parallel 4 -skip $(SMOKE) -timeout 15m

e2e-packages:
	@$(TEST) $(E2E) -- -p 2 -parallel 3 -timeout 15m

.PHONY: race
race: ## the tests of concurrent packages with the race detector; needs a C compiler
	@$(TEST) $(CONCURRENT) -- -race -skip $(REPETITIVE) -p 2 -parallel 4 -timeout 20m

.PHONY: race-engine
race-engine: ## the same for the actors, the bus, the cluster and the destinations
	@$(TEST) $(ENGINE) -- -race -skip $(REPETITIVE) -p 2 -parallel 4 -timeout 20m

.PHONY: bench-once
bench-once: ## one iteration of every benchmark, to see that each still works
	$(TEST) $(BENCHMARKED) -- -run '^$$' -bench . -benchtime 1x

# Without a package argument, go test shows what passing tests print: the new exported names.
.PHONY: compat
compat: ## compatibility with the last release, or RELEASES=all, and with older NATS servers; needs the git history
	cd e2e/compat && ../../$(TEST) -- -tags compat -timeout 90m $(if $(RELEASES),-releases=$(RELEASES))

.PHONY: kill-mixed kill-mixed-short
kill-mixed: KILL_EVENTS = 100000
kill-mixed: ## the kill test with this build and the last release in turn; needs the git history: KILL_EVENTS=100000
	$(TEST) ./e2e -- -tags compat -v -timeout 2h -run '^TestKillMixed$$' -kill.events=$(KILL_EVENTS)

# It follows compat, which builds the release.
kill-mixed-short:
	$(TEST) ./e2e -- -tags compat -run '^TestKillMixed$$' -kill.events=6000

.PHONY: rolling
rolling: bin/installed/python ## from the last release to this build, back and forward, under traffic on three servers; needs Linux and the git history
	$(TEST) ./e2e/pipeline -- -tags languages,compat -v -timeout 30m -run '^TestRollingUpgrade$$' -first=$(or $(FIRST),1)
	$(TEST) ./e2e/deployment -- -tags sdks,growth -v -timeout 30m -run '^TestHostsRollBothWays$$'

.PHONY: alerts
alerts: bin/promtool ## the tests of the Prometheus alert rules
	bin/promtool check rules deploy/prometheus/rules.yml
	bin/promtool test rules deploy/prometheus/rules_test.yml

.PHONY: site
site: bin/installed/mkdocs ## build the documentation site into bin/site; a broken link is an error
	.ci/site-source
	NO_MKDOCS_2_WARNING=1 bin/mkdocs/bin/mkdocs build

.PHONY: vulnerabilities
vulnerabilities: ## report known vulnerabilities that the code can reach, also in Go's own library; needs the internet
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

.PHONY: workflows
workflows: bin/actionlint ## lint the GitHub workflows and the scripts of .ci
	bin/actionlint/bin/actionlint -shellcheck bin/actionlint/bin/shellcheck .github/workflows/*.yml
	bin/actionlint/bin/shellcheck $(filter-out %.mk,$(wildcard .ci/*)) deploy/licenses.sh

# oidc and nginx have the same tags, so that the package's tests are compiled once for both.
.PHONY: oidc
oidc: bin/installed/oidc ## single sign-on against npm's oidc-provider; needs Node
	$(TEST) ./cmd/usher -- -tags nginx,sdks -run '^TestOIDCProvider$$'

.PHONY: schemathesis
schemathesis: bin/installed/schemathesis ## generated requests to every operation of the HTTP API
	$(TEST) ./e2e/httpapi -- -tags sdks -run '^TestSchemathesis$$'

.PHONY: nginx
nginx: bin/installed/nginx ## the console and the gateway behind nginx
	$(TEST) ./cmd/usher -- -tags nginx,sdks -run '^TestBehindNginx'

.PHONY: deployment
deployment: bin/helm bin/installed/deployment ## run the commands of the Helm chart, the Compose cluster and `usher cluster` as processes
	$(TEST) ./e2e/deployment -- -tags sdks -parallel 2

.PHONY: kubernetes
kubernetes: bin/kubernetes ## install and upgrade the Helm chart on a real API server; needs the git history
	$(TEST) ./e2e/deployment -- -tags sdks,kubernetes -run '^TestKubernetes'

.PHONY: growth
growth: ## follow docs/scale.md under traffic, with an upgrade from 0.7.0; needs Linux and the git history
	$(TEST) ./e2e/deployment -- -tags sdks,growth -v -timeout 30m -run '^TestGrowth'

.PHONY: test-sdks
test-sdks: databases languages event-sdks ## databases, languages and event-sdks

.PHONY: databases
databases: bin/installed/databases bin/installed/fakesnow bin/weed ## sources: PostgreSQL, MariaDB, fakesnow and SeaweedFS; the guides to accounts and the catalog; a model on the events of SHOP
	$(TEST) ./internal/source ./internal/source/drivers/snowflake -- -tags databases
	$(TEST) ./internal/source/traitsync -- -tags databases -run 'Postgres|LockedTable|StoredConnection' -bench Postgres -benchtime 1x
	$(TEST) ./e2e/accounts -- -tags databases $(if $(SHOP),-traffic.shop=$(abspath $(SHOP)))

.PHONY: languages
languages: bin/installed/python bin/installed/node ## the programs of docs/nats-clients.md; needs Python and Node
	$(TEST) ./ushertest -- -tags languages -run '^TestAnyLanguage$$'

.PHONY: pipeline-short
pipeline-short: bin/installed/python ## one seed of pipeline, with leader changes, restarts and a redrive
	$(TEST) ./e2e/pipeline -- -tags languages -run '^TestOperations$$' \
		-operations=stream-leaders,consumer-leaders,restart-servers,redrive,restart-workers

.PHONY: event-sdks
event-sdks: $(addprefix bin/installed/,chromium python node java) bin/events/segment-go ## third-party event SDKs against gateways that fail and restart
	CHROMIUM=$$(command -v chromium) $(TEST) ./e2e/sdks -- -tags sdks

.PHONY: test-web
test-web: web-check browser ## web-check and browser

.PHONY: web
web: bin/installed/web bin/installed/sdk ## generate the API types, check and build the npm package and the web pages; the pages are committed
	cd sdk/js && npm run build
	cd $(WEB) && npm run types && npm run check && npm run build

.PHONY: web-check
web-check: web ## fail if the committed web pages differ from what the sources build
	@changed=$$(git status --porcelain -- $(WEB)/dist $(WEB)/src/console/openapi.d.ts internal/server/feed/usher.js bus/gateway/plugin.js); \
	if [ -n "$$changed" ]; then echo "commit the output of 'make web':"; echo "$$changed"; exit 1; fi

.PHONY: browser
browser: test-binary bin/installed/web bin/installed/sdk bin/installed/chromium ## the web pages and the npm package in Chromium
	cd $(WEB) && USHER=$(CURDIR)/bin/test/usher CHROMIUM=$$(command -v chromium) CHROMIUM_SHELL=$$(command -v chromium-headless-shell) npm test

# Like browser, it packs sdk/js and clears Playwright's results, so the two cannot run at the same time.
.PHONY: nextjs
nextjs: test-binary $(addprefix bin/installed/,web sdk chromium next) ## a production build of the manual's Next.js app, from the packed npm package
	cd $(WEB) && USHER=$(CURDIR)/bin/test/usher CHROMIUM=$$(command -v chromium) NEXTJS=$(CURDIR)/bin/next npm test

# Longer runs and tools that no tier includes.

.PHONY: pictures
pictures: test-binary bin/installed/web bin/installed/chromium ## regenerate the screenshots in the documentation
	cd $(WEB) && USHER=$(CURDIR)/bin/test/usher CHROMIUM=$$(command -v chromium) PICTURES=$(CURDIR)/docs/pictures npm test

.PHONY: zones
zones: ## write the time zones that IANA has changed since the last release, if any; needs Python
	rm -rf bin/tzdata
	python3 -m pip download --quiet --no-deps --only-binary :all: --dest bin/tzdata tzdata
	$(GO) run ./internal/ops/zoneupdate bin/tzdata/*.whl $(addprefix rules/audience/,zoneinfo_24.zip zoneinfo_23.zip zoneinfo.zip)

.PHONY: crawlers
crawlers: ## update the list of crawlers; needs Python
	rm -rf bin/crawlers
	python3 -m pip download --quiet --no-deps --only-binary :all: --dest bin/crawlers crawler-user-agents
	python3 internal/tracker/useragent/crawlers/update.py bin/crawlers/*.whl
	$(GO) test ./internal/tracker/useragent

.PHONY: unit
unit: unit-smoke unit-rest ## every test outside e2e

.PHONY: vet
vet: ## go vet
	$(GO) vet ./...

.PHONY: sim
sim: ## the simulation and the differential test: SEEDS=10000 for a long run, RACE=-race
	$(TEST_IN_PROCESS) ./e2e/sim -- $(RACE) -skip $(PROPERTIES) -timeout 4h -seeds=$(SEEDS) -links=$(SEEDS) -loads=$$((1 + $(SEEDS) / 50))
	$(TEST) ./e2e/audit -- $(RACE)

.PHONY: properties
properties: ## property tests of the evaluator, and that the simulation detects each broken protocol rule
	$(TEST_IN_PROCESS) ./e2e/sim -- -run $(PROPERTIES) -timeout 30m

.PHONY: race-all
race-all: ## the race detector on every test outside e2e and the pure packages
	@$(TEST) $(IMPURE) -- -race -p 2 -parallel 4 -timeout 1h

.PHONY: race-all-build
race-all-build:
	@$(GO) list -race -export -deps -test $(IMPURE) >/dev/null

.PHONY: differential twin
twin: differential
differential: ## differential test against the auditor, on random audiences and logs: CASES=100000
	GOGC=1000 $(GO) test -count=1 -v -timeout 4h ./e2e/sim -run '^TestDifferential' -cases=$(CASES) -lives=$(CASES)

.PHONY: entities
entities: ## entities in the simulation, against the auditor, and against re-keyed events: SEEDS=5000 CASES=100000
	GOGC=400 $(GO) test -count=1 -v -timeout 8h ./e2e/sim -run '^Test(Entities|DifferentialEntities|DifferentialRekeyed)$$' -entities=$(SEEDS) -cases=$(CASES)

.PHONY: properties-long laws
laws: properties-long
properties-long: ## property tests of the evaluator and the auditor: CASES=100000
	GOGC=1000 $(GO) test -count=1 -v -timeout 12h ./e2e/sim -run '^TestProperty' -properties=$(CASES)

.PHONY: campaigns
campaigns: ## coverage of lift intervals in 1,000 seeded campaigns of each kind
	GOGC=1000 $(GO) test -count=1 -v -timeout 1h ./internal/report/measure -run '^TestCampaigns' -campaigns=1000

.PHONY: clocks
clocks: ## clock skew tests with the real binary
	$(GO) test -count=1 -v -timeout 20m -tags clocks ./e2e -run '^TestClocks$$'

.PHONY: kill-test
kill-test: ## SIGKILL under load, judged by the auditor: SHOP=events.jsonl.gz, else a seeded log
	$(GO) test -count=1 -v -timeout 2h ./e2e -run '^TestKill' -kill.events=$(KILL_EVENTS) $(if $(SHOP),-kill.shop=$(abspath $(SHOP)))

.PHONY: chaos
chaos: ## a cluster under faults, judged by the auditor: SEED=1 SCENARIO='^kill-node$$' USERS= EVENTS= RATE= FAULTS= PARTITIONS=
	$(GO) test -count=1 -v -timeout 8h ./e2e/chaos -run '^TestChaos$$' -seed=$(SEED) -scenario='$(SCENARIO)' \
		-users=$(USERS) -events=$(EVENTS) -rate=$(RATE) -faults=$(FAULTS) -partitions=$(PARTITIONS)

.PHONY: loads
loads: ## a model's loads through kills, an erasure and a restore on three nodes, judged by the auditor
	$(TEST) ./e2e/chaos -- -v -timeout 30m -run '^TestChaos$$' -scenario='^loads$$' -seed=$(SEED)

.PHONY: handover
handover: ## latency during a rebalance and a failover: USERS=100000 RATE=2000 STORM=true
	$(GO) test -count=1 -v -timeout 1h ./e2e/handover -run '^Test(Planned|Kill)$$' -users=$(USERS) -rate=$(RATE) -calm=$(CALM) -storm=$(or $(STORM),false)

.PHONY: bench
bench: ## benchmarks: BENCH=regexp PKG=./rules
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem -timeout 2h $(PKG)

scaling: EVENTS = 8000

.PHONY: scaling
scaling: ## the throughput of 1, 2, 4 and 8 nodes with a tenth of a core each; needs root on Linux: EVENTS=8000 per node
	$(GO) test -vet=off -tags cgroups -run '^$$' -bench CappedNodes -benchtime $(EVENTS)x ./e2e/bench

.PHONY: life
life: ## the cost of a visitor's whole life, at VISITORS=5000 a day, against 0.4.0 or AGAINST=commit; needs the git history
	$(GO) test -vet=off -v -timeout 0 -tags life -bench Life -benchtime 1x ./e2e/life \
		-life.visitors=$(VISITORS) -life.erasures=$(ERASURES) -life.base=$(AGAINST)

# These two have other defaults for other targets. The command line overrides them.
versus-kafka: EVENTS = 900000
versus-kafka: AGAINST =

.PHONY: versus-kafka
versus-kafka: bin/installed/kafka ## CPU and latency beside Kafka Streams; needs Linux: EVENTS=900000 LARGE=1 ROWS=plain,exactly-once AGAINST=commit FLAGS=-kafka.latency=false
	$(GO) test -vet=off -v -timeout 0 -tags kafka -bench VersusKafka -benchtime 1x ./e2e/kafka \
		-kafka.events=$(EVENTS) -kafka.against=$(AGAINST) $(if $(ROWS),-kafka.rows=$(ROWS)) $(if $(LARGE),-kafka.browser=$(LARGE)) $(FLAGS)

.PHONY: fuzz
fuzz: ## every fuzz test for FUZZTIME=30s each
	@packages=$$($(GO) list ./...); \
	for package in $$packages; do \
		names=$$($(GO) test -list '^Fuzz' $$package); \
		for name in $$(grep '^Fuzz' <<<"$$names" || true); do \
			echo "== $$package $$name"; \
			$(GO) test -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) $$package; \
		done; \
	done

.PHONY: cover
cover: ## statement coverage of the tests outside e2e, into coverage.out
	@$(GO) test -coverprofile=coverage.out -coverpkg=./... $(UNIT)
	$(GO) tool cover -func=coverage.out | tail -1

include .ci/install.mk
