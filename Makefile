# KeepMQ. `make run` starts it, `make test` proves it; `make help` lists the rest.

GO      ?= go
DATA    ?= data
TIME    ?= 30s
SOAK    ?= 2m
export CGO_ENABLED ?= 0
export GOFLAGS := -trimpath $(GOFLAGS) # for all alike: packages that differ in it are compiled twice

.PHONY: help
help: ## list the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 12

.PHONY: build
build: ## build bin/keepmq
	@$(GO) build -buildvcs=auto -ldflags '-s -w' -o bin/keepmq ./cmd/keepmq

.PHONY: build-pkcs11
build-pkcs11: ## the same, with signing keys in PKCS#11 tokens; needs a C compiler
	@CGO_ENABLED=1 $(GO) build -tags pkcs11 -buildvcs=auto -ldflags '-s -w' -o bin/keepmq ./cmd/keepmq

.PHONY: run
run: build ## start a server, with this machine as its first edge device
	@./bin/keepmq serve --data $(DATA) --edge

# The packages whose tests run on each of the stores there are.
ON_STORES = $(shell grep -rl 'dbtest\.Main' --include='*_test.go' internal | xargs -n 1 dirname | sort -u | sed 's|^|./|')

# The packages whose tests run without the race detector: they start hundreds of
# programs, each of which is slow to start with it.
PLAIN = ./internal/cli

# The slowest ones begin first, so that none is left to run alone at the end; and one more
# than there are cores (2) runs at a time, because most of them wait for clocks and disks.
SLOW  = ./test/security ./internal/registry ./test/browser ./test/clients ./internal/audit ./test/crash ./internal/api ./internal/broker ./test/running
RACED = $(shell $(GO) list $(SLOW) ./... | grep -v '/internal/cli$$' | awk '!seen[$$0]++')
AT_ONCE = -p 3

# The packages that do more when they are built with PKCS#11.
WITH_TOKEN = ./internal/ca/token ./internal/node

.PHONY: test
test: build ## install what the tests need, then run all of them
	@scripts/setup-test
	@scripts/check-format
	CGO_ENABLED=1 $(GO) vet -race ./...
	@echo "All tests, with the race detector, on PostgreSQL:" # make would show each package, and go test does
	@KEEPMQ_TEST_STORE=PostgreSQL CGO_ENABLED=1 GO="$(GO)" scripts/test-race -vet=off -timeout 40m $(AT_ONCE) $(RACED)
	@echo "What keeps state, and the command line, on SQLite:"
	@KEEPMQ_TEST_STORE=SQLite $(GO) test -vet=off -timeout 40m $(AT_ONCE) $(PLAIN) $(ON_STORES) # not with -race, which makes SQLite, in Go, very slow
	CGO_ENABLED=1 $(GO) vet -race -tags pkcs11 $(WITH_TOKEN)
	CGO_ENABLED=1 $(GO) test -race -tags pkcs11 -run Token $(WITH_TOKEN)
	$(GO) test -vet=off -run Allocate ./internal/broker ./internal/engine/embedded # not with -race, which allocates
	$(GO) test -vet=off ./test/model # with -race it runs on one core

.PHONY: lint
lint: ## staticcheck, golangci-lint and govulncheck
	@scripts/lint

.PHONY: fuzz
fuzz: ## run every fuzz target for TIME each (default 30s)
	@scripts/fuzz $(TIME)

.PHONY: damage
damage: ## damage every stored file in 200 places; SEED chooses them
	$(GO) test ./internal/engine/embedded ./internal/store/sqlite -run 'Damage|Repair' -timeout 60m -damage.places 200 -damage.seed $(or $(SEED),1)

.PHONY: soak
soak: ## load the server with 10,000 clients while others attack it
	$(GO) test ./test/soak -v -timeout 60m -soak.clients 10000 -soak.rate 1000 -soak.phase $(SOAK)

.PHONY: bench
bench: build ## measure beside Mosquitto on this machine, and print ratios
	@scripts/setup-bench
	$(GO) run ./bench

.PHONY: clean
clean: ## remove what was built; data folders stay
	rm -rf bin test/clients/node_modules
