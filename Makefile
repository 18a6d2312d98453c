# KeepMQ. `make run` starts it, `make check` tests a change, `make test` proves it all; `make help` lists the rest.

GO      ?= go
DATA    ?= data
TIME    ?= 30s
SOAK    ?= 2m
KILLS   ?= 300
export CGO_ENABLED ?= 0

# Every target gets the same flags, so that they share compiled packages. The linker
# drops debug information from programs and tests, so the compiler need not write it.
export GOFLAGS := -trimpath -gcflags=all=-dwarf=false $(GOFLAGS)

# Property tests draw the same cases in every run. make soak draws new ones.
check cover test: export RAPID_SEED ?= 1
PROPERTIES_IN = $(shell grep -rl 'rapid\.Check' --include='*_test.go' ./internal | xargs -n 1 dirname | sort -u)

.PHONY: help
help: ## list the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 12

.PHONY: build
build: ## build bin/keepmq
	@$(GO) build -buildvcs=auto -ldflags '-s -w' -o bin/keepmq ./cmd/keepmq

.PHONY: build-pkcs11
build-pkcs11: ## the same, with signing keys in PKCS#11 tokens; needs a C compiler
	@CGO_ENABLED=1 $(GO) build -tags pkcs11 -buildvcs=auto -ldflags '-s -w' -o bin/keepmq ./cmd/keepmq

.PHONY: edge
edge: ## build the edge agent alone: bin/keepmq-edge-arm, -arm64 and -amd64
	@for arch in arm arm64 amd64; do \
		GOOS=linux GOARCH=$$arch GOARM=6 $(GO) build -buildvcs=auto -ldflags '-s -w' -o bin/keepmq-edge-$$arch ./cmd/keepmq-edge || exit; \
	done

.PHONY: run
run: build ## start a server, with this machine as its first device; it tells how to simulate a fleet
	@./bin/keepmq serve --data $(DATA) --edge

# The packages whose tests run on each of the stores there are.
ON_STORES = $(shell grep -rl 'dbtest\.Main' --include='*_test.go' internal | xargs -n 1 dirname | sort -u | sed 's|^|./|')

# These run without the race detector. They test the program from outside, or read its
# source, so the detector would watch little but the test itself. Those that take longest
# start first, so that none is left to run alone at the end.
PLAIN   = ./test/e2e/access ./test/e2e/security ./test/robustness/crash ./test/e2e/operations ./test/e2e/edge ./test/e2e/kubernetes ./test/robustness/soak ./test/e2e/backup ./test/e2e/clients ./test/e2e/browser ./test/e2e/manual \
          $(filter-out ./test/robustness/model,$(wildcard ./test/*)) ./internal/server/cli ./internal/base/arch
PROGRAM = $(filter-out ./test/robustness/cluster ./test/framework/tools,$(PLAIN))

# These assert a promised time, such as the second in which a revocation takes effect. So do
# the tests of ./test/robustness/cluster. No other tests run beside them.
DEADLINES    = 'Test(Revocation|RevocationEndsEverything|RevocationInAPlainOrganisation|RevokedAuthorityEndsEverything|RulesEndWhatTheyForbid|EndedCertificates|OwnCertificateExpiresInAPlainOrganisation)\b'
DEADLINES_IN = $(shell grep -lE 'func '$(DEADLINES) $(PROGRAM:%=%/*.go) | xargs -n 1 dirname | sort -u)

# The same among the tests of packages.
PACKAGE_DEADLINES    = 'Test(LocksEndConnections|SCRAM|OverlapEnds|Bearer|RightsOfAConnectedKey|RevokedStreamEndsWithinASecond|StreamEndsWhenTheServerStops)\b'
PACKAGE_DEADLINES_IN = $(shell grep -rlE 'func '$(PACKAGE_DEADLINES) --include='*_test.go' ./internal | xargs -n 1 dirname | sort -u)

# Nor has it anything to watch in packages that, like their tests, use no goroutines or locks.
CONCURRENT = '"sync|^\s*go |\bchan\b|\.Go\(|AfterFunc|t\.Parallel|httptest|dbtest|pgtest'
SEQUENTIAL = $(filter-out $(PLAIN),$(shell for d in $$(find ./internal -name '*_test.go' | xargs -n 1 dirname | sort -u); do grep -qE $(CONCURRENT) $$d/*.go || echo $$d; done))

# These run up to nine nodes in one process. Beside other tests it gets a sixth of a core, and their leases run out.
LEASES = ./internal/cluster

# Slow packages start first, so that none is left to run alone at the end. Several run at a
# time on two cores, because most of them also wait for clocks and disks.
SLOW  = ./internal/iam/registry ./internal/server/api ./internal/broker ./internal/server/console ./internal/storage/engine/embedded ./internal/storage/store/postgres ./test/robustness/model
RACED = $(filter-out $(shell $(GO) list $(PLAIN) $(SEQUENTIAL) $(LEASES)),$(shell $(GO) list $(SLOW) ./...))

# The compiler and the linker give way to running tests. So the next package starts when there
# is CPU time for it, and does not make the others miss their timeouts. scripts/times sets TOOLEXEC.
TEST = -vet=off -timeout 60m -p 3 '-toolexec=nice -n 10 $(TOOLEXEC)'

# These run without it too, though their packages run with it. They count memory, which it
# distorts, or work through thousands of files or rows on one goroutine, which takes ten times as long with it.
UNRACED    = 'Allocate|InBulk|^Test(Damage|InterruptedRepair|CostBeforeConnect)$$'
UNRACED_IN = $(shell grep -rlE 'func Test(.*Allocate|.*InBulk|(Damage|InterruptedRepair|CostBeforeConnect)\b)' internal | xargs -n 1 dirname | sort -u | sed 's|^|./|')

# All tests with the race detector share one build, which includes PKCS#11. -race turns on
# cgo; pebblegozstd keeps Pebble on the zstd that we ship, instead of compiling one in C.
RACE = -tags pebblegozstd,pkcs11 $(QUICK) $(UNWATCHED)

# Without inlining (-l), that build compiles a third faster and runs as fast. The standard library
# and SQLite keep it, and SQLite's C library skips the checks of unsafe pointers. For each
# package, only the last -gcflags that matches applies.
QUICK = '-gcflags=all=-dwarf=false -l' -gcflags=std=-dwarf=false '-gcflags=modernc.org/...=-dwarf=false -d=checkptr=0'

# The race detector leaves out Go's cryptographic primitives and SQLite's translated C,
# which it slows down several times over. It watches all of our own code. Add to this list with
# care: the linker may share an unwatched copy of a generic, such as sync.Map, and races look real.
UNWATCHED = $(foreach p,crypto/internal/fips140/... golang.org/x/crypto/argon2 modernc.org/sqlite/lib,'-gcflags=$(p)=-dwarf=false -race=false')

.PHONY: check
check: build ## build, lint and run the package tests on SQLite; installs nothing
	@$(MAKE) --no-print-directory -j 2 check-packages check-source

.PHONY: check-packages check-source
check-packages:
	@KEEPMQ_TEST_STORE=SQLite $(GO) test $(TEST) -short -skip InBulk $(CHECKED)

# At the lowest priority, the linter finds most of what it needs compiled by the tests.
check-source:
	@scripts/check-format
	@if [ -n "$(wildcard bin/test/golangci-lint-*)" ]; then nice -n 19 scripts/golangci-lint run ./...; \
	else echo "golangci-lint is missing; make lint installs it. Running go vet instead."; nice -n 19 $(GO) vet ./...; fi

# Slow packages start first. The tests of the PostgreSQL driver need its server.
CHECKED = $(filter-out %/store/postgres,$(shell $(GO) list ./internal/server/cli ./internal/server/console ./internal/server/api ./internal/... ./client/...))

.PHONY: cover
cover: ## report how much of each package its own tests cover; details in bin/cover.html
	@mkdir -p bin
	@KEEPMQ_TEST_STORE=SQLite $(GO) test $(TEST) -short -skip 'InBulk|Allocate' -coverprofile bin/cover.out $(CHECKED)
	@$(GO) tool cover -html bin/cover.out -o bin/cover.html
	@$(GO) tool cover -func bin/cover.out | tail -n 1

.PHONY: setup-test
setup-test:
	@scripts/setup-test

.PHONY: test
test: export KEEPMQ_TEST_PROGRAM = $(CURDIR)/bin/keepmq
test: export KEEPMQ_TEST_POSTGRES = $(CURDIR)/bin/test/postgres.tar
test: export GORACE = atexit_sleep_ms=0
test: ## install what the tests need, lint, then run all tests
	@$(MAKE) --no-print-directory -j 2 build setup-test # compile while downloading
	@scripts/check-format
	@rm -f "$$KEEPMQ_TEST_POSTGRES" # the schema may have changed
	@$(MAKE) --no-print-directory -j 4 test-source test-suites

# The three suites run five packages at a time together; with nine, tests time out. The
# linters run at the lowest priority, so they get only the time that the tests leave.
.PHONY: test-source test-suites test-deadlines test-program test-packages test-rest
test-suites:
	@$(MAKE) --no-print-directory test-deadlines
	@$(MAKE) --no-print-directory test-program test-packages test-rest

test-deadlines:
	@echo "The tests of promised times, alone:"
	@KEEPMQ_TEST_STORE=SQLite $(GO) test $(TEST) ./test/robustness/cluster
	@KEEPMQ_TEST_STORE=SQLite $(GO) test $(TEST) -p 2 -run $(DEADLINES) $(DEADLINES_IN)
	@KEEPMQ_TEST_STORE=SQLite $(GO) test $(TEST) -p 2 -run $(PACKAGE_DEADLINES) $(filter $(ON_STORES),$(PACKAGE_DEADLINES_IN))
	@CGO_ENABLED=1 GO="$(GO)" scripts/test-race $(RACE) $(TEST) -skip $(UNRACED) $(LEASES)
	@KEEPMQ_TEST_STORE=PostgreSQL CGO_ENABLED=1 GO="$(GO)" scripts/test-race $(RACE) $(TEST) -p 2 -run $(PACKAGE_DEADLINES) $(PACKAGE_DEADLINES_IN)

test-program:
	@KEEPMQ_TEST_STORE=SQLite $(GO) test $(TEST) -p 2 -skip $(DEADLINES) $(PROGRAM)

# For the compiler. The tests of the program keep the default, with which the server tunes its own collector.
build check cover setup-test test-source test-packages test-rest: export GOGC = 300

# vet comes first, because test-packages needs what it compiles.
test-source:
	CGO_ENABLED=1 nice -n 19 $(GO) vet -race $(RACE) ./...
	nice -n 19 scripts/golangci-lint run ./...
	cd bench/consensus && nice -n 19 ../../scripts/golangci-lint run
	cd deploy/packager && nice -n 19 ../../scripts/golangci-lint run

test-packages:
	@echo "The packages, with the race detector, on PostgreSQL:"
	@KEEPMQ_TEST_STORE=PostgreSQL CGO_ENABLED=1 GO="$(GO)" scripts/test-race $(RACE) $(TEST) -p 2 -skip $(UNRACED)'|'$(PACKAGE_DEADLINES) $(RACED)
	@echo "The whole program, with the race detector:"
	@KEEPMQ_TEST_STORE=SQLite GO="$(GO)" scripts/test-race-program $(RACE)

# The packages that keep state, on SQLite, and what the race detector skips.
test-rest:
	@KEEPMQ_TEST_STORE=SQLite $(GO) test $(TEST) -p 1 -skip $(PACKAGE_DEADLINES) $(ON_STORES) $(SEQUENTIAL) ./test/robustness/model # with -race, the model ran on one core
	@KEEPMQ_TEST_STORE=PostgreSQL $(GO) test $(TEST) -p 1 -run $(UNRACED) $(filter-out $(SEQUENTIAL),$(UNRACED_IN))

.PHONY: times
times: ## run make test, or the target OF, and report the wall and CPU time of each phase and package
	@MAKE="$(MAKE)" scripts/times $(or $(OF),test)

.PHONY: reference
reference: ## write the pages of docs/reference that are generated from the code
	@KEEPMQ_WRITE_REFERENCE=1 KEEPMQ_TEST_STORE=SQLite $(GO) test -vet=off -count 1 -timeout 5m -run '^TestReference$$' \
		$$(grep -rl 'base/reftest"' --include='*_test.go' ./internal | xargs -n 1 dirname | sort -u)

.PHONY: screenshots
screenshots: build setup-test ## renew the pictures in docs/images with a real browser
	KEEPMQ_TEST_PROGRAM=$(CURDIR)/bin/keepmq $(GO) test ./test/e2e/manual -count 1 -parallel 2 -timeout 10m -screenshots

.PHONY: packages
packages: ## build deb, rpm, OCI image, Helm chart, macOS and Windows archives, SBOMs and checksums into dist/; SIGNING_KEY signs them
	@scripts/packages

.PHONY: wine
wine: build ## run the Windows command line under Wine, against a server on this machine
	GOOS=windows GOARCH=amd64 GOFLAGS=-trimpath $(GO) build -ldflags '-s -w' -o bin/keepmq.exe ./cmd/keepmq
	@scripts/wine bin/keepmq.exe version
	KEEPMQ_TEST_PROGRAM=$(CURDIR)/bin/keepmq $(GO) test ./test/e2e/packages -vet=off -count 1 -run '^TestWindows$$' -wine $(CURDIR)/bin/keepmq.exe

.PHONY: lint
lint: ## staticcheck, golangci-lint and govulncheck
	@scripts/lint

.PHONY: fuzz
fuzz: ## run every fuzz target for TIME each (default 30s)
	@scripts/fuzz $(TIME)

.PHONY: damage
damage: ## damage every stored file in 200 places, and each file of a backup in 20; SEED chooses them
	$(GO) test ./internal/storage/engine/embedded ./internal/storage/store/sqlite -run 'Damage|Repair' -timeout 60m -damage.places 200 -damage.seed $(or $(SEED),1)
	$(GO) test ./test/e2e/backup -run DamagedBackup -timeout 60m -damage.places 20 -damage.seed $(or $(SEED),1)

.PHONY: soak
soak: SEED := $(or $(SEED),$(shell date +%s))
soak: ## the long forms of the random tests, and 10,000 clients under attack; SOAK and KILLS set the length, SEED repeats a run
	$(GO) test ./test/robustness/soak -v -timeout 0 -soak.clients 10000 -soak.rate 1000 -soak.phase $(SOAK) -soak.seed $(SEED)
	KEEPMQ_CRASH_KILLS=$(KILLS) KEEPMQ_CRASH_SEED=$(SEED) $(GO) test ./test/robustness/crash -v -timeout 0
	$(GO) test ./test/robustness/cluster -v -timeout 0 -run RandomFaults -long $(SOAK) -seed $(SEED)
	$(GO) test ./test/robustness/cluster -v -timeout 0 -run 'RandomFaults|BrokerFailures|ForgottenBroker' -long $(SOAK) -seed $(SEED) -nodes 6 -brokers 12
	$(GO) test ./test/robustness/cluster -v -timeout 0 -run FleetOnBrokers -connections 100000 -brokers 8 -rate 2000
	$(GO) test ./test/robustness/cluster -v -timeout 0 -run FleetOnBrokers -connections 40000 -brokers 4 -rate 2000 -partitions 6
	$(GO) test ./test/robustness/cluster -v -timeout 0 -run CatchUp -clients 15000
	$(GO) test ./test/robustness/cluster -v -timeout 0 -run '^TestRegions' -wan -switches 20
	$(GO) test ./test/robustness/cluster -v -timeout 0 -run '^TestRegions' -wan -switches 20 -region.nodes 3
	$(GO) test ./test/robustness/cluster -v -timeout 0 -run 'HistorySpreads|HistoryMoves' -history.time $(SOAK) -history.devices 10000 -history.from 88ff2e2
	$(GO) test ./test/robustness/cluster -v -timeout 0 -run OrganisationSpreads -spread.time 10s -connections 2000 -rate 6000
	$(GO) test ./test/e2e/clients -timeout 0 -run AtLeastWhatMosquitto -differential.scenarios 30 -differential.seed $(SEED)
	$(GO) test ./test/e2e/access -timeout 0 -run CustomersStayApart -borders.runs 30 -borders.seed $(SEED)
	$(GO) test ./internal/storage/engine/partition -timeout 0 -run ExactlyOnce -seeds 300
	$(GO) test ./internal/telemetry/tsdb/partitioned -timeout 0 -run '^TestModel$$' -model.seeds 300
	$(GO) test ./test/robustness/model -timeout 0 -run '^TestModel' -rapid.checks 2000 -rapid.seed $(SEED)
	KEEPMQ_TEST_STORE=SQLite $(GO) test $(PROPERTIES_IN) -timeout 0 -rapid.checks 2000 -rapid.seed $(SEED)
	$(GO) test ./internal/cluster/group -timeout 0 -run RandomFaults -seed $(SEED)
	KEEPMQ_TEST_STORE=SQLite $(GO) test ./internal/ota/rollout -timeout 0 -run ModelInBulk -model.seeds 100
	KEEPMQ_TEST_STORE=SQLite $(GO) test ./internal/incident -timeout 0 -run BruteForce -reach.seeds 20

.PHONY: bench
bench: build ## measure beside Mosquitto on this machine, and print ratios
	@scripts/setup-bench
	$(GO) run ./bench
	$(GO) run ./bench -peers cluster,keepmq -rows fan-in-0.,fan-out-0.,pairs-0.,steady-fan-in,hops,durable-200,lone
	$(GO) test ./test/robustness/cluster -v -count 1 -run BrokersShareTheWork -connections 1000 -rate 10000
	$(GO) test ./test/robustness/cluster -v -count 1 -run StandbyRate -wan

.PHONY: clean
clean: ## remove what was built; data folders stay
	rm -rf bin dist test/e2e/clients/node_modules test/e2e/edge/opcua/node_modules
