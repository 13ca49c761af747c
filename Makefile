# Newcomers only need `make demo` and `make test`. `make help` lists the rest.
GO ?= go
# sudo forgets where Go's own installation is.
export PATH := $(PATH):/usr/local/go/bin
# Builds, vet and tests without the race detector use the same settings, so that they share the build cache.
# The linker drops all debug information, so the compiler need not write it.
STATIC := CGO_ENABLED=0 GOFLAGS='$(strip $(GOFLAGS) -trimpath -gcflags=all=-dwarf=false)'
# `go tool` would ignore those settings, and compile the standard library a second time.
TOOL := $(GO) run -modfile=hack/tools/go.mod

.PHONY: build install uninstall deb release publish test test-all integration e2e check lint vet-systems govulncheck bench fuzz mutate
.PHONY: gate race e2e-gate chaos-gate chaos-all chaos-failpoints test-prerequisites lint-format lint-lines lint-vet
.PHONY: lint-staticcheck integration-pure integration-commits integration-node integration-race stale current-engine
.PHONY: e2e-data e2e-releases e2e-compose e2e-network e2e-rest e2e-manual installed-engine integration-server
.PHONY: compile frontend-modules e2e-apps vm-test bench-prerequisites
.PHONY: bench-compare browser-test readers-test sops-test upgrade-test lives age soak chaos demo demo-stop demo-cluster demo-cluster-stop docs clean help

# BIN is where programs are built, PREFIX where they are installed. If DESTDIR is set, it comes before PREFIX.
BIN := $(CURDIR)/bin
PREFIX ?= /usr/local
export BIN PREFIX DESTDIR

compile:
	@$(STATIC) GO='$(GO)' hack/compile.sh

build: compile ## build bin/mainstay, one static binary
	@[ ! -e .git ] || git rev-parse HEAD >/dev/null # in another user's clone, Git says how to fix that; Go would hide it
	$(STATIC) $(GO) build -ldflags '-s -w' -o $(BIN)/mainstay ./cmd/mainstay

$(BIN)/mainstay.1: build # the manual page shows root's default paths
	XDG_DATA_HOME=/var/lib $(STATIC) $(GO) run ./packaging/man $(BIN)/mainstay >$@

install: $(BIN)/mainstay.1 ## install the binary, systemd units, completion and the manual below PREFIX=/usr/local
	packaging/install.sh install

uninstall: ## remove what install put there; containers, configuration and data stay
	packaging/install.sh uninstall

deb: $(BIN)/mainstay.1 ## build a Debian package for this machine in bin/
	@rm -f $(BIN)/mainstay_*.deb # keep only the newest, so that there is no doubt which one to copy
	$(STATIC) packaging/package.sh deb $$($(GO) env GOARCH) $(BIN)/mainstay $(BIN)

SYSTEMS ?= linux/amd64 linux/arm64 darwin/arm64 windows/amd64
release: $(BIN)/mainstay.1 ## write archives, packages, install.sh and checksums for SYSTEMS to bin/release
	$(STATIC) packaging/release.sh $(SYSTEMS)

publish: release ## upload bin/release to GitHub, as a draft release of TAG
	gh release create '$(TAG)' --draft --verify-tag --notes-file CHANGELOG.md $(BIN)/release/*

# Random tests use the same seed each time, so that only a change can make them fail.
export RAPID_SEED ?= 275

# gotestsum prints what go test prints, then repeats the failures and counts the tests. `make lint` runs vet.
# hack/stages sets TEST_LOGS, and builds its summary from the files there.
GOTESTSUM = $(STATIC) $(TOOL) gotest.tools/gotestsum $(if $(TEST_LOGS),--jsonfile $(TEST_LOGS)/$@.json)
TEST = $(GOTESTSUM) --format standard-quiet -- -vet=off
STAGES = $(STATIC) $(GO) run ./hack/stages
# Many tests wait for engines and timers, so more packages run at once than there are cores.
PACKAGES ?= $(shell echo $$(($$(nproc) + 1)))

# The slowest packages start first, so that no core is idle at the end.
SHORT ?= -short
test: compile ## run the quick tests; they need only Go and Git. SHORT= adds the scripted simulations
	$(TEST) $(SHORT) -timeout 30m -p $(PACKAGES) ./server/simulation ./server ./gitsync ./cli ./...

stale: ## find stale golden files, lists and generated pages
	$(TEST) -p $(PACKAGES) $$(hack/stale-tests.sh)
	$(TEST) -tags integration ./apiserver -run '^TestKubectlTranscripts$$'

# Debian unstable changes daily. That must not keep a change from landing, so the gate can do without its engine.
GATE := lint vet-systems build test race e2e-gate chaos-gate
NO_CURRENT_ENGINE := no current Docker Engine works here, so the installed one was tested: see make current-engine
gate: export SHORT :=
gate: ## run what must pass before a change lands, as root; installs what it needs
	@if $(MAKE) --no-print-directory current-engine; then $(STAGES) $(GATE); \
	else MAINSTAY_TEST_ENGINE=installed $(STAGES) -note '$(NO_CURRENT_ENGINE)' $(GATE); fi

E2E_PARTS := e2e-data e2e-releases e2e-compose e2e-network e2e-apps e2e-rest e2e-manual upgrade-test
INTEGRATION_PARTS := integration-pure integration-commits integration-node integration-server integration-race
PARTS ?= $(E2E_PARTS) installed-engine chaos-all $(INTEGRATION_PARTS) browser-test vm-test
test-all: ## run the full test suite, as root; installs what it needs. PARTS="e2e-data chaos-all" runs only those
	@$(STAGES) $(if $(filter installed,$(MAINSTAY_TEST_ENGINE)),,current-engine) $(PARTS)

test-prerequisites:
	@hack/prerequisites.sh test

current-engine: export MAINSTAY_TEST_ENGINE := current
current-engine: test-prerequisites ## get the Docker Engine and Compose of Debian unstable, and check that they work
	$(TEST) -tags integration -count=1 ./test/testhost -run '^TestCurrentEngine'

# The race detector needs cgo. With cgo, kustomize would import the package plugin, which makes linking far slower.
# The detector would also sleep for a second whenever a process exits.
RACE_TEST = $(GOTESTSUM) --format standard-quiet --raw-command -- env CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 \
	$(GO) test -json -vet=off -race -p $(PACKAGES) -parallel 4
RACE_TAGS := kustomize_disable_go_plugin_support
# These consist of pure functions, whose long simulations the detector would slow down tenfold. It still sees them run
# concurrently, in the tests of server and manifest/load.
PURE := ./controllers/... ./plan/... ./sched ./manifest/policy ./manifest/source/... ./internal/object/... \
	./internal/ingress/... ./manifest/buildcontext
NOT_PURE := ./controllers/engine ./controllers/autoscaler ./controllers/certificate/issuer \
	./controllers/certificate/acme ./controllers/certificate/dnsprovider ./controllers/externalsecret \
	./controllers/externalsecret/secretstore ./manifest/source/helm
# These packages, or their tests, start goroutines. The loader's own tests take minutes under the detector, so the gate
# sees its workers only in the tests of gitsync and server. Those of server take longest, so they start first.
STARTS_GOROUTINE := ^\s*go [a-z]|\.Go\(
CONCURRENT = $(sort $(patsubst %/,%,$(dir $(shell grep -rlE '$(STARTS_GOROUTINE)' . --include='*.go' \
	--exclude-dir=test --exclude-dir=testdata --exclude-dir=hack))))
# Most rows of these tables repeat the same interleavings, so only integration-server has all of them.
REPEATED_ROWS := TestP15Verdicts/.*/^(good|wrong)|TestP13RehearsalFails/^a_(missing|database|test)
REPEATED_ROWS := $(REPEATED_ROWS)|TestBrokenPreviewFailsNoCommit/^(web|migrate|build)
race: test-prerequisites ## run the quick tests of concurrent packages with the race detector
	$(RACE_TEST) -tags $(RACE_TAGS) -timeout 1h -skip '$(REPEATED_ROWS)' ./server/simulation ./server \
		$(filter-out $(PURE:/...=%) ./manifest/load ./manifest/addon%,$(CONCURRENT)) \
		$(filter $(NOT_PURE),$(CONCURRENT))

E2E := ./test/e2e ./test/gettingstarted ./test/compat
integration: $(INTEGRATION_PARTS) ## long random tests, real engines and the race detector

integration-pure: test-prerequisites
	$(TEST) -tags integration $(PURE)

# These would take an hour with the race detector.
LONG_LIVES := TestRandomLivesOfATeam|TestClusterGrowsOld
integration-commits:
	$(TEST) ./server/simulation -run TestHealthyClusterRollsCommitsWithoutAnAlert -quick-commits 100
	$(TEST) ./server/simulation -run TestGoodCommitsNeverFail -good-commits 200 -timeout 30m
	$(TEST) -tags integration ./server/simulation -run '$(LONG_LIVES)' -timeout 1h

# A test of node/docker builds this program in a network namespace, where Go cannot download its modules.
frontend-modules:
	$(STATIC) $(GO) list -deps -modfile hack/tools/frontend/go.mod \
		github.com/moby/buildkit/frontend/dockerfile/cmd/dockerfile-frontend >/dev/null

integration-node: test-prerequisites frontend-modules
	$(RACE_TEST) -tags integration,$(RACE_TAGS) -timeout 40m ./node/docker ./node/...

integration-server: test-prerequisites
	$(RACE_TEST) -tags integration,$(RACE_TAGS) -timeout 90m -skip '$(LONG_LIVES)' ./server/simulation ./server

integration-race: test-prerequisites
	$(RACE_TEST) -tags integration,$(RACE_TAGS) -timeout 40m $(NOT_PURE) \
		$$($(GO) list -tags integration ./... | grep -vxF "$$($(GO) list $(PURE) $(E2E) ./node/... ./server ./server/simulation)")

e2e: $(E2E_PARTS) ## run the real binary on several hosts

# Each part skips the tests of the parts above it, and e2e-rest runs all that remain. So every test is in one part.
LAST_RELEASE := efcc1cb1
E2E_TEST = $(TEST) -tags integration -count=1 -timeout 1h
UPGRADE_TESTS := ^TestP17
MANUAL_TESTS := ^TestBinaryFromGoInstall
APP_TESTS := ^TestApps
DATA_TESTS := ^TestP13|Backup|Database|Volume
RELEASE_TESTS := ^TestP15|^TestP18
COMPOSE_TESTS := Compose|Traefik
NETWORK_TESTS := NAT|IPv6|Encryption|Tunnel|Ingress|LoadBalancer|NetworkPolic|Partition

upgrade-test: test-prerequisites ## build earlier releases from Git's history, and upgrade real clusters of them
	$(STATIC) hack/build-releases.sh 05c2283 f03c61f7 ce728bd3 40beb5b7 $(LAST_RELEASE)
	$(E2E_TEST) ./test/e2e -run '$(UPGRADE_TESTS)'

e2e-manual: test-prerequisites
	hack/framework-image.sh
	$(E2E_TEST) ./test/e2e -run '$(MANUAL_TESTS)'
	$(E2E_TEST) -p 1 ./test/gettingstarted ./test/compat

e2e-data: test-prerequisites
	$(E2E_TEST) ./test/e2e -run '$(DATA_TESTS)' -skip '$(UPGRADE_TESTS)'

e2e-releases: test-prerequisites
	$(E2E_TEST) ./test/e2e -run '$(RELEASE_TESTS)' -skip '$(DATA_TESTS)'

e2e-compose: test-prerequisites
	$(E2E_TEST) ./test/e2e -run '$(COMPOSE_TESTS)' -skip '$(UPGRADE_TESTS)|$(DATA_TESTS)|$(RELEASE_TESTS)'

e2e-network: test-prerequisites
	$(E2E_TEST) ./test/e2e -run '$(NETWORK_TESTS)' \
		-skip '$(UPGRADE_TESTS)|$(DATA_TESTS)|$(RELEASE_TESTS)|$(COMPOSE_TESTS)'

e2e-apps: test-prerequisites
	hack/framework-image.sh
	hack/framework-image.sh laravel-rails
	$(E2E_TEST) -timeout 2h ./test/e2e -run '$(APP_TESTS)'

e2e-rest: test-prerequisites
	$(E2E_TEST) ./test/e2e -kills 100 -skip \
		'$(UPGRADE_TESTS)|$(MANUAL_TESTS)|$(DATA_TESTS)|$(RELEASE_TESTS)|$(COMPOSE_TESTS)|$(NETWORK_TESTS)|$(APP_TESTS)'

installed-engine: export MAINSTAY_TEST_ENGINE := installed
installed-engine: test-prerequisites frontend-modules ## run the tests of node/docker, and one push, on this machine's version of Docker
	$(E2E_TEST) ./node/docker
	$(E2E_TEST) ./test/e2e -run '^(TestPushDeploysAndRollsOut|TestP5ServiceRestartsAfter|TestP6ServiceOutlives)'

vm-test: deb ## install the package in a virtual machine with systemd, and cut its power
	@hack/prerequisites.sh vm-test
	hack/framework-image.sh
	test/vm/test.sh $(BIN)/mainstay_*.deb

e2e-gate: test-prerequisites ## run the tests in test/e2e/gate.txt, and those of test/compat
	$(STATIC) hack/build-releases.sh $(LAST_RELEASE)
	$(E2E_TEST) ./test/e2e ./test/compat \
		-run "^TestCompat|$$(awk '/^Test/ { sub(/\/|$$/, "$$&", $$1); print "^" $$1 }' test/e2e/gate.txt | paste -sd '|')"

check: lint test ## run the linters and the quick tests

TAGS := integration,chaos,quota,browser,readers,sops
lint: lint-format lint-lines lint-vet lint-staticcheck ## check gofmt and line lengths, and run vet and staticcheck

lint-format:
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$unformatted" ]; then echo "run gofmt -w on:"; echo "$$unformatted"; exit 1; fi

lint-lines:
	hack/long-lines.sh

lint-vet:
	$(STATIC) $(GO) vet -tags $(TAGS) ./...

lint-staticcheck:
	$(STATIC) $(TOOL) honnef.co/go/tools/cmd/staticcheck -tags $(TAGS) ./...

# These packages have files for other systems. Their tests need Linux, so only the other files are checked there.
PORTABLE := ./cmd/mainstay ./cli/output ./manifest/child
vet-systems: ## vet for arm64; type-check the binary's packages for macOS and Windows, and vet those that differ
	$(STATIC) $(GO) -C hack/tools test -vet=off ./crossvet
	$(STATIC) $(GO) -C hack/tools build -o $(BIN)/crossvet ./crossvet
	$(BIN)/crossvet -test linux/arm64 ./...
	for system in $(filter-out linux/%,$(SYSTEMS)); do $(BIN)/crossvet $$system $(PORTABLE) || exit; done

govulncheck: ## list known vulnerabilities in code that the binary calls; needs the internet
	$(STATIC) GO=$(GO) hack/govulncheck.sh ./cmd/mainstay

bench-prerequisites: test-prerequisites
	@hack/prerequisites.sh bench
	@hack/current-engine.sh
	@hack/framework-image.sh

bench: bench-prerequisites ## run the benchmarks, or ONLY=PATTERN; docs/reference/benchmarks.md has results and methods
	hack/bench.sh '$(ONLY)'

RUNS ?= 3
bench-compare: bench-prerequisites ## run the headline benchmarks on BASE=COMMIT and on this tree, and print ratios; ONLY=PATTERN chooses others
	hack/bench-compare.sh '$(BASE)' '$(filter-out .,$(ONLY))' $(RUNS)

fuzz: ## fuzz each decoder of untrusted input for a minute
	hack/fuzz.sh 60s

PKG ?= ./plan ./sched
mutate: ## apply mutations to PKG, one at a time, and list those that its tests miss
	$(STATIC) $(GO) run ./hack/mutate $(PKG)

browser-test: ## test the web page in Chromium; PICTURES=DIR also writes screenshots
	hack/prerequisites.sh browser-test
	$(if $(PICTURES),mkdir -p $(PICTURES))
	$(TEST) -tags browser -count=1 ./apiserver/webui -run Browser -pictures '$(abspath $(PICTURES))'

readers-test: ## build kubectl, Prometheus, k9s and other clients from their modules, and run them on a real cluster
	hack/prerequisites.sh readers-test
	hack/build-readers.sh $(BIN)/readers
	MAINSTAY_TEST_KUBECTL=$(BIN)/readers/kubectl $(STATIC) $(GO) test -tags integration -count=1 ./apiserver -run Kubectl
	$(STATIC) $(GO) test -tags integration,readers -count=1 -v -timeout 30m ./test/e2e -run TestReaders -readers $(BIN)/readers

SOPS ?= sops
sops-test: ## exchange encrypted files with the real sops, version 3.13 or newer: SOPS=/path/to/sops
	$(STATIC) $(GO) test -tags sops -count=1 ./internal/sops -run TestRealSOPS -sops '$(SOPS)'

LIVES ?= 200
FIRST ?= 0
SIMULATE = $(STATIC) $(GO) test -vet=off -tags integration -count=1 -timeout 0 -exec 'env TMPDIR=/dev/shm'
lives: test-prerequisites ## run LIVES=200 random lives of each kind, from the seed FIRST=0 on; ONLY=TEST chooses one kind
	$(SIMULATE) ./server/simulation -run '^$(or $(filter-out .,$(ONLY)),TestRandomLives.*)$$' \
		-lives $(LIVES) -first-life $(FIRST)

DAYS ?= 400
COMMITS ?= 5000
age: ## let a simulated cluster live for DAYS=400 with COMMITS=5000, and check that it stops growing
	$(SIMULATE) -v ./server/simulation -run TestClusterGrowsOld -age-days $(DAYS) -age-commits $(COMMITS)

SOAK ?= 1h
soak: test-prerequisites ## repeat a team's work on a real engine for SOAK=1h, and report what grows on the host
	$(STATIC) $(GO) test -vet=off -tags integration -count=1 -timeout 0 -v ./test/e2e -run '^TestSoak$$' -soak $(SOAK)

# Options of `make chaos`:
#   DURATION  how long faults are injected, in all tests together
#   SEED      repeats a run; 0 chooses a random seed
#   KILLS     how many leaders to kill during activations, however long that takes
#   ROUNDS    how often to take each step, however long that takes
#   ONLY      runs only the tests whose names match
DURATION ?= 10m
SEED ?= 0
KILLS ?= 0
ROUNDS ?= 0
ONLY ?= .
CHAOS_TIMEOUT := 0
chaos: chaos-failpoints test-prerequisites ## inject random faults into three and five real servers for DURATION=10m: see test/e2e/chaos/README.md
	$(GOTESTSUM) --format standard-verbose -- -vet=off -tags chaos -count=1 -timeout $(CHAOS_TIMEOUT) ./test/e2e/chaos \
		-run '$(ONLY)' -duration $(DURATION) -seed $(SEED) -kills $(KILLS) -rounds $(ROUNDS)

chaos-failpoints: # nothing else runs the tests that need this tag
	$(TEST) -tags chaos ./state/raftlog -run '^TestFailpointOrder'

chaos-all:
	$(MAKE) chaos DURATION=2m SEED=275 CHAOS_TIMEOUT=20m

chaos-gate:
	$(MAKE) chaos-all ONLY=ThreeServers

demo: build ## start Mainstay on this machine's Docker Engine with a shop that it builds, and a preview
	$(STATIC) hack/demo.sh start

demo-stop: build ## stop the demo and remove everything it created
	hack/demo.sh stop

demo-cluster: build ## start three servers and three nodes on this machine, move a volume, and kill one of each
	$(STATIC) hack/demo-cluster.sh start

demo-cluster-stop: build ## remove the cluster demo's hosts
	hack/demo-cluster.sh stop

docs: ## write the pages of docs/ that are generated from the code, and the list of linked modules
	$(STATIC) $(GO) test ./internal/object/kube -run TestKindsDoc -update
	$(STATIC) $(GO) test ./apiserver/openapi -run TestSettingsSchemaIsCurrent -update
	$(STATIC) $(GO) test ./cmd/mainstay -run TestCLIReference -update
	$(STATIC) $(GO) test ./server -run 'TestMetricsReference|TestBinaryLinksListedModules' -update
	$(STATIC) $(GO) test ./manifest/source/compose/convert -run TestComposeReference -update

clean: ## stop the demo, if it runs, and remove what was built
	@if [ -e .demo ] && [ -x bin/mainstay ]; then hack/demo.sh stop; fi
	rm -rf bin
	@[ -d .demo/data/node/volumes ] || rm -rf .demo # volumes with data stay until `make demo-stop DELETE_VOLUMES=1`

help: ## list these targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
