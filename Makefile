# Everything here needs Go, git and make, and nothing from the network beyond
# the modules in go.sum. A test that needs more is skipped; see `make tools`.

GO ?= go

# A Go that is too old for go.mod fetches this version as a module, also where GOTOOLCHAIN=local forbids it.
ifeq ($(shell $(GO) list -m 2>/dev/null),)
override GOTOOLCHAIN = go1.27.3
export GOTOOLCHAIN
endif
# Before make 4.4, $(shell) does not see exported variables.
SHELL_GO = $(if $(GOTOOLCHAIN),GOTOOLCHAIN=$(GOTOOLCHAIN)) $(GO)

# Tests and checks are built as users get the binary: what one of them compiled,
# the next one has, and the nodes that the process tests build.
export CGO_ENABLED = 0
# `go test` need not run a part of vet again: `make vet` runs all of it.
export GOFLAGS := $(shell $(SHELL_GO) env GOFLAGS) -trimpath -vet=off

# The tests have two tiers, and no test is in both. In the suites below, `make test` runs only the
# tests that are named here, so a new test is in the long tier. Of all other packages it runs
# everything but LONG_UNIT_TESTS.
QUICK_INTEGRATION = TestTourSingleNode TestLeaderKilled TestLeaderStopped TestFollowerWiped TestRestartAll \
	TestRestartSingleNode TestLostMajorityWaits TestMembersComeAndGo TestStoresOfEveryFormat TestAChannelIsAStream
QUICK_DIFFERENTIAL = TestStreamField TestStreamUpdate TestConsumerField TestConsumerUpdate TestAcks TestPush TestDirectGets
QUICK_COMPUTED = TestClustersComeBackAndLoseNothing TestColdStartAfterARollback TestOldDisksReturn TestTheBestSurvivorFounds \
	TestMemberListChangesWhileLeadersDie TestRunIsAFunctionOfItsSeed TestWalksKeepTheRules
LONG_UNIT_TESTS = TestEveryMetadataBit TestFileFollowsEveryLoad
LONG_UNIT_PACKAGES = $(sort $(dir $(shell grep -rlE --include='*_test.go' --exclude-dir='.?*' '^func $(call any,$(LONG_UNIT_TESTS))\b' .)))

# any and exactly make a regular expression of a list of names.
any = ($(subst $() ,|,$(strip $(1))))
exactly = '^$(call any,$(1))$$'

# The process tests are kept apart: they start whole clusters, and those of ./test/integration
# measure silences, so nothing but what gives way should take the cores from them. The others
# judge what is kept, left behind and answered, not times: they run side by side.
PROCESS_TESTS = ./test/integration ./test/torture ./test/soak
JUDGED_TESTS = ./test/torture ./test/soak ./test/differential ./systemd
PROCESS_LIMIT = 20m
# Simulated clusters and exhaustive searches need nothing but a processor, and no clock.
# They may get little of one, so their limit is only for what never ends.
COMPUTED_TESTS = ./test/simulation ./test/explore
COMPUTED_LIMIT = 60m
# ./wal and ./node take longest, so they start first.
UNIT_TESTS = ./wal ./node $(filter-out ./wal ./node $(PROCESS_TESTS) $(JUDGED_TESTS) $(COMPUTED_TESTS), \
	$(patsubst holdfast%,.%,$(shell $(SHELL_GO) list ./...)))

# The packages with switches that turn rules off, behind the build tag "explore".
RULES = ./mesh ./replication ./node/replica ./test/explore

# Process tests that are quick and between them publish, consume, kill, wipe, copy, and
# change who votes and who leads: `make test-all` runs them with the race detector as well.
RACE_TESTS = ^Test(TourSingleNode|LeaderKilled|FollowerWiped|LeaderDiesDuringACopy|LeaderStepsDown|RestartSingleNode)$$
HAS_COMPILER := $(shell command -v $$($(SHELL_GO) env CC))

# With an empty build cache, the compiler and the linters spend a quarter of their time on garbage
# collection unless their heaps may grow. Tests must not get this setting: some measure their heap.
BIG_HEAP = GOGC=400

# How long each fuzz target runs: a smoke test in `make test-all`, longer by hand
# with `make fuzz FUZZ_TIME=5m`.
FUZZ_TIME ?= 10s

.PHONY: build install package dist test-dist tools-dist test test-all test-long quick-timed quick-beside long-timed long-beside lint format vet staticcheck scripts page unit race race-some race-build fuzz simulate simulate-long schedules check-long power torture soak tools bench demo clean

# -w leaves out the 11 MB that only a debugger reads. Stack traces and profiles keep their names.
build: ## one static binary, ./holdfast
	$(GO) build -ldflags "-w -X holdfast/internal/cli.commit=$$([ -e .git ] && git rev-parse --short HEAD 2>/dev/null)" -o holdfast .

install: build ## binary, unit, account, manual, completions and an example configuration; DESTDIR=FOLDER: below that
	sh packaging/stage.sh ./holdfast /usr/local '$(abspath $(DESTDIR))'

PACKAGE ?= holdfast.tar.gz

package: build ## the same for other machines, where `tar -C / -xzf` installs it: make package PACKAGE=/tmp/holdfast.tar.gz
	sh packaging/archive.sh ./holdfast '$(abspath $(PACKAGE))'

ARCHES ?= amd64 arm64 armv7

dist: ## binaries, archives, .deb and .rpm packages and checksums in dist/: make dist ARCHES=arm64 VERSION=1.2.3
	@GO='$(GO)' ARCHES='$(ARCHES)' VERSION='$(VERSION)' sh packaging/dist.sh

test-dist: dist ## the packages under systemd; the demo and the store tests for ARM under qemu-user. Needs `make tools-dist`
	$(GO) test -count=1 -v -run '^TestPackages$$' ./systemd -dist '$(abspath dist)'
	@GO='$(GO)' ARCHES='$(ARCHES)' sh packaging/emulate.sh

test: format ## lint, unit tests, short simulations and the main process tests
	@$(MAKE) $(SIDE_BY_SIDE) quick-timed quick-beside
	@command -v promtool >/dev/null || [ -x .tools/prometheus/promtool ] || echo "NOT TESTED HERE, for want of promtool (make tools): the metrics' format, the alert rules"
	@command -v nats-streaming-server >/dev/null || [ -x .tools/streaming/nats-streaming-server ] || echo "NOT TESTED HERE, for want of nats-streaming-server (make tools): a migration from it"
	@$(HAS_PAGE_TOOLS) || echo "NOT TESTED HERE, for want of Node.js, eslint and tsc (make tools): the status page's scripts"
	@[ "$$(id -u)" = 0 ] || echo "NOT TESTED HERE, for want of root: that the monitor refuses other accounts"
	@[ -w /dev/fuse ] || echo "NOT TESTED HERE, for want of root and /dev/fuse: power cuts of a store"

test-all: test ## everything that has to pass before a change lands
	@$(MAKE) --no-print-directory test-long

test-long: ## the tests that `make test` leaves out
	@$(MAKE) $(SIDE_BY_SIDE) long-timed long-beside
	@$(MAKE) $(SIDE_BY_SIDE) fuzz FUZZ_TIME=1000x FUZZ_WORKERS=1
	@[ -w /dev/fuse ] || echo "NOT TESTED HERE, for want of root and /dev/fuse: power cuts, disks that fail"
	@[ -n "$(HAS_COMPILER)" ] || echo "NOT TESTED HERE, for want of a C compiler: data races"
	@missing=$$($(GO) run ./test/torture -probe 2>/dev/null) || \
		echo "NOT TESTED HERE, for want of namespaces with ip and tc (make tools): full disks, networks that split, slow down and lose; $$missing"
	@bash systemd/testdata/machines.sh >/dev/null 2>&1 || echo "NOT TESTED HERE, for want of root and systemd-nspawn (make tools): an installation under systemd"
	@command -v jq >/dev/null || echo "NOT TESTED HERE, for want of jq (make tools): the way back to nats-server for a stream with sources"
	@git cat-file -e 4ffbefb 2>/dev/null || echo "NOT TESTED HERE, for want of the history in git: upgrades from the previous release"
	@command -v systemd-analyze >/dev/null || echo "NOT TESTED HERE, for want of systemd-analyze (make tools): the unit's syntax and exposure"

# Servers and clusters mostly wait. What only computes fills the gaps, and gives way.
SIDE_BY_SIDE = --no-print-directory --jobs=2 --output-sync=line
GIVING_WAY = nice -n 19

quick-timed: unit
	$(GO) test -count=1 -timeout $(PROCESS_LIMIT) -run $(call exactly,$(QUICK_INTEGRATION)) ./test/integration
	$(GO) test -count=1 -parallel 8 -timeout $(PROCESS_LIMIT) -run $(call exactly,$(QUICK_DIFFERENTIAL)) ./test/differential

quick-beside:
	@$(GIVING_WAY) $(MAKE) --no-print-directory vet
	$(GIVING_WAY) $(GO) test -timeout $(COMPUTED_LIMIT) -run $(call exactly,$(QUICK_COMPUTED)) $(COMPUTED_TESTS)
	@$(GIVING_WAY) $(MAKE) --no-print-directory staticcheck scripts

long-timed:
	$(GO) test -count=1 -timeout $(PROCESS_LIMIT) -skip $(call exactly,$(QUICK_INTEGRATION)) ./test/integration
	$(GO) test -count=1 -p 3 -parallel 4 -timeout $(PROCESS_LIMIT) -skip $(call exactly,$(QUICK_DIFFERENTIAL)) $(JUDGED_TESTS)
	$(if $(HAS_COMPILER),@$(MAKE) --no-print-directory race-some)

long-beside:
	@$(if $(HAS_COMPILER),$(GIVING_WAY) $(MAKE) --no-print-directory race-build)
	$(GIVING_WAY) $(GO) test -timeout $(COMPUTED_LIMIT) -skip $(call exactly,$(QUICK_COMPUTED)) $(COMPUTED_TESTS)
	$(GIVING_WAY) $(GO) test -timeout $(COMPUTED_LIMIT) -run $(call exactly,$(LONG_UNIT_TESTS)) $(LONG_UNIT_PACKAGES)
	@$(GIVING_WAY) $(MAKE) --no-print-directory schedules

lint: format vet staticcheck scripts

# The status page's tools run on a copy of its files, beside the modules that `make tools` installs.
HAS_PAGE_TOOLS = [ -d .tools/page/node_modules ] && command -v npm >/dev/null
PAGE_NPM = rm -rf .tools/page/static .tools/page/browser && \
	cp -r $(addprefix internal/webpage/,static browser *.js *.json) .tools/page && npm --prefix .tools/page --silent

scripts: ## eslint and tsc on the status page's JavaScript
	@if $(HAS_PAGE_TOOLS); then $(PAGE_NPM) run lint; else echo "skipped eslint and tsc: run make tools"; fi

page: export HOLDFAST = $(CURDIR)/holdfast
page: export CHROMIUM ?= $(shell command -v chromium || command -v chromium-browser || command -v google-chrome)
page: build ## the status page in headless Chromium while nodes are killed and wiped: make page SCREENSHOTS=/tmp/pictures
	@$(HAS_PAGE_TOOLS) && [ -n "$$CHROMIUM" ] || { echo "make page needs Node.js, Chromium and make tools"; exit 1; }
	@$(PAGE_NPM) test

format:
	@unformatted=$$($$($(GO) env GOROOT)/bin/gofmt -l $$(git ls-files '*.go')); \
	if [ -n "$$unformatted" ]; then echo "gofmt -w these files:" $$unformatted; exit 1; fi

vet:
	$(BIG_HEAP) $(GO) vet ./...

staticcheck:
	$(BIG_HEAP) $(GO) tool staticcheck ./...

# Three at a time, because those that sync files wait a lot.
unit:
	$(GO) test -p 3 -timeout 8m -skip $(call exactly,$(LONG_UNIT_TESTS)) $(UNIT_TESTS)

schedules: ## what broke weaker versions of the protocol, with each rule on and off
	$(BIG_HEAP) $(GO) vet -tags explore $(RULES)
	$(GO) test -tags explore -timeout $(COMPUTED_LIMIT) -run '^Test((CE|O|R|B|M)[0-9]|SearchFinds)' ./test/explore

# Exhaustive searches of the real cores for half of MINUTES, random walks for the
# other half. MEMORY_MB bounds the live heap of a search.
MEMORY_MB ?= 8000

check-long: ## the explorer, further: make check-long MINUTES=60
	EXPLORE_MINUTES=$(MINUTES) EXPLORE_MEMORY_MB=$(MEMORY_MB) $(GO) test -count=1 -timeout 0 -v -run 'KeepsTheRules|KeepTheRules' ./test/explore

race race-some race-build: export CGO_ENABLED = 1
race: ## the process tests with the race detector, in the tests and in the nodes; needs a C compiler
	$(GO) test -race -count=1 -timeout 30m -p 1 $(PROCESS_TESTS)

race-some:
	$(GO) test -race -count=1 -timeout $(PROCESS_LIMIT) -run '$(RACE_TESTS)' ./test/integration

# So that building is done when race-some begins.
race-build:
	@$(BIG_HEAP) $(GO) build -race -o /dev/null . && $(BIG_HEAP) $(GO) test -race -c -o /dev/null ./test/integration

# Each package's test binary is built once, and what a target finds worth keeping goes
# where `go test -fuzz` keeps it. GUIDE=-fuzz=. builds it as `go test -fuzz` does, so that
# the search follows the code that it reaches; for a thousand inputs that build, of every
# dependency anew, takes longer than they do. Go gives up on an input after ten seconds by
# the clock, so nothing else runs meanwhile, except that `make test-all` gives each core one package.
GUIDE ?= $(if $(filter %x,$(FUZZ_TIME)),,-fuzz=.)
# The thousand inputs are the same each time, as far as the machine keeps pace.
SEEDED = $(if $(filter %x,$(FUZZ_TIME)),GODEBUG=fuzzseed=1)
FUZZED = $(addprefix fuzz/,$(shell git grep -l '^func Fuzz' -- '*_test.go' 2>/dev/null | xargs -r -n 1 dirname | sort -u))
FUZZ_WORKERS ?= $(shell getconf _NPROCESSORS_ONLN)
fuzz: $(FUZZED) ## every decoder of bytes from the network or the disk, and what clients send, one after the other

fuzz/%:
	@work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; \
	package=$$($(GO) list ./$*) && $(BIG_HEAP) $(GO) test -c $(GUIDE) -o "$$work/test" "$$package" || exit 1; \
	for name in $$("$$work/test" -test.list '^Fuzz'); do \
		(cd $* && $(SEEDED) "$$work/test" -test.run '^$$' -test.fuzz "^$$name\$$" -test.fuzztime $(FUZZ_TIME) -test.parallel $(FUZZ_WORKERS) \
			-test.fuzzcachedir "$$($(GO) env GOCACHE)/fuzz/$$package") >"$$work/log" 2>&1 || { cat "$$work/log"; exit 1; }; \
		echo "fuzzed $$package $$name"; \
	done

# A run of the simulation is a function of its seed; a failure prints it.
SEED ?= 1
MINUTES ?= 10

simulate: ## one simulated run with a readable trace: make simulate SEED=7
	@$(GO) test -count=1 ./test/simulation -run '^TestReplay$$' -seed=$(SEED) -v

simulate-long: ## hunts with fresh seeds: make simulate-long MINUTES=60
	@$(GO) test -count=1 -timeout 0 ./test/simulation -run '^TestHunt$$' -hunt=$(MINUTES)m -v

power: ## cuts the power of stores and nodes at random moments: make power MINUTES=30; needs root and /dev/fuse
	$(GO) test -count=1 -timeout 0 -v -run '^TestPowerCuts$$' ./wal ./test/integration -power=$(MINUTES)m

# Real processes under every fault there is, and what checkers say of it. MINUTES is
# for each column: TARGETS=holdfast,always,default NODES=3 compares with JetStream.
# SEED=0 draws a fresh plan of faults. PREVIOUS is a git revision to upgrade from and
# to go back to. STORES=disk puts the nodes' disks into files of TMPDIR; it needs root.
TARGETS ?= holdfast
NODES ?= 3,5
PREVIOUS ?=
STORES ?= memory

torture: SEED = 0
torture: ## kill, freeze, wipe, damage, fill and cut off real nodes: make torture MINUTES=10
	$(GO) run ./test/torture -minutes $(MINUTES) -nodes $(NODES) -targets $(TARGETS) -seed $(SEED) -stores $(STORES) $(if $(PREVIOUS),-previous $(PREVIOUS))

soak: ## hours of churn, and what grows meanwhile: make soak MINUTES=120
	$(GO) run ./test/soak -minutes $(MINUTES)

# The only targets that install packages. No other target depends on them.
tools: ## programs that some tests need: ip, tc, systemd-nspawn, promtool, eslint, tsc, nats-streaming-server; on Debian or Ubuntu, as root
	@$(BIG_HEAP) sh .ci/tools-streaming & building=$$!; \
	sh .ci/tools; failed=$$?; sh .ci/tools-monitoring || failed=1; wait $$building && exit $$failed

tools-dist: tools ## also what test-dist needs: qemu-user and rpm
	@sh .ci/tools-dist

bench: ## three nodes of ours beside three of nats-server; BENCH="-only sync1 -rounds 1": a part
	$(GO) run ./test/bench $(BENCH)

# A build with a profile compiles every package again, so only `make dist` and `make bench` use it.
.PHONY: profile
profile: ## renews packaging/cpu.pprof, by which the compiler optimises `make dist` and `make bench`
	@work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; \
	$(GO) run ./test/bench -rounds 1 -seconds 5 -dir /dev/shm -profiles "$$work" -only holdfast,async128,async1k,consume,sync64,kvput,kvget,queue && \
	$(GO) tool pprof -proto -output packaging/cpu.pprof "$$work"/*.pprof

.PHONY: bench-streaming
bench-streaming: ## three nodes of ours beside three of nats-streaming-server; BENCH="-rounds 1": under a minute
	$(GO) run ./test/stanbench $(BENCH)

demo: ## three nodes in one process: publish, kill, wipe, heal, verify
	$(GO) run . demo

clean:
	rm -rf holdfast holdfast.tar.gz dist .tools
