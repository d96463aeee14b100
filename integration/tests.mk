# The tests other than `make test`, the benchmarks, and what all tests share. The Makefile includes
# this file, so paths start at the top of the repository.

TESTING := test test-quick test-containers test-race test-interop test-all test-long cover test-vault test-openbao soak
MAINTAINING := fuzz test-cluster vulnerabilities bench bench-quick manifests images
.PHONY: $(TESTING) $(MAINTAINING) announce-test soak-models soak-servers print-build-flags print-test-gcflags

# ---- Which packages run where ----

# These packages test the manual, the build files, the release packages and the alerts, or need the
# Git history, so `make test` leaves them out.
SHIPPED := integration/shipped/... deploy/...

# These packages have no concurrency, so they run without the race detector.
# integration/shipped/build/makefile_test.go checks that.
SEQUENTIAL := auditor/apilog auditor/reconcile auditor/records cmd/signet/internal/clientcmd \
  cmd/signet/internal/setupcmd config internal/strictyaml

# Simulations, failovers and checks of HTML layout are slow, so only `make test-long` runs them.
LONG := ^TestLong
LONG_PACKAGES = $(call tests_with,^func TestLong)
# These packages' long tests have large inputs or drive a browser, so they run without the race
# detector.
LONG_STATIC := integration/core/auditing auditor/logscan auditor/reconcile \
  auditor/report/page auditor/vaultlog cmd/signet/internal/clientcmd integration/tools/bench \
  internal/strictyaml server/status vaultkeys/signqueue

# These packages' tests do more in a soak. Those of the MODELS need no server.
SOAK_PACKAGES = $(addprefix ./,$(call tests_with,realtest\.(Soak|Cases)|(seeded|rapid)\.Check|SIGNET_SOAK))
MODELS := ./auditor/reconcile ./vaultkeys/simulation

# $(call tests_with,REGEXP) lists the directories, outside integration/interop, whose tests match.
tests_with = $(sort $(patsubst ./%/,%,$(dir $(shell find . -path './.*' -prune -o -path ./integration/interop -prune \
  -o -name '*_test.go' -exec grep -lE '$(1)' {} +))))

# $(call packages,PATTERNS,EXCEPTIONS) lists the packages that match PATTERNS but not EXCEPTIONS.
packages = $$($(GO) list $(1) | grep -vx $(addprefix -e signet/,$(subst ...,'.*',$(2))))

# packages_except lists the main module's other packages, starting with those that match FIRST.
# A run ends soonest if it starts with the slow integration tests.
FIRST := ./integration/...
packages_except = $(call packages,$(FIRST) ./...,$(1))

# ---- How they run ----

# The race detector needs a C compiler, so it is enabled only if one is installed. `make test` uses
# it only with SIGNET_TEST_STRICT=1, which also extends it to the replicas that the tests start.
CC_FOUND := $(shell command -v $${CC:-cc} 2>/dev/null || command -v gcc 2>/dev/null)
ifneq ($(CC_FOUND),)
RACE := -race
# By default, the race detector makes each test binary sleep for a second before it exits.
export GORACE ?= atexit_sleep_ms=0
endif

# The race detector cuts the simulation to a fifth, so it also runs without the detector.
SIMULATION := $(if $(RACE),vaultkeys/simulation)

# Go generates about 3,000 methods again in each package that uses go-redis's client. Without
# inlining and debug information, that takes a quarter of the time. Only tests and their support
# lose inlining, so the product is tested as `make build` compiled it. The last -gcflags for a
# package wins, so these repeat -dwarf. The quotes suit both the shell and GOFLAGS.
TEST_ONLY := integration/... cmd/signet/internal/clitest refresh/refreshtest testutil/redistest vaultkeys/sharedtest
TEST_GCFLAGS := $(foreach package,$(TEST_ONLY),'-gcflags=signet/$(package)=-l -dwarf=false')

# The scripts in .ci use the same flags, so that they share the build cache.
print-build-flags:
	@echo "$(BUILD_FLAGS)"
print-test-gcflags:
	@echo "$(TEST_GCFLAGS)"

CPUS := $(shell getconf _NPROCESSORS_ONLN)

# With N CPUs, test N+2 packages in parallel, because some packages spend most of their time
# waiting. Skip vet, which `make lint` already runs. TESTFLAGS=-v lists each test and each skip.
TEST = $(GO) test $(TEST_GCFLAGS) -vet=off -p $(shell expr $(CPUS) + 2) -parallel 4 -timeout 20m -skip '$(LONG)' $(TESTFLAGS)

# The long tests use local processes, not containers, because some kill servers and restore disks.
TEST_LONG = SIGNET_TEST_BACKEND=process $(GO) test $(TEST_GCFLAGS) -vet=off -run '$(LONG)' $(TESTFLAGS)

# The pattern selects the long tests as well as the others.
SOAK = $(TEST_LONG) -run . -p $(CPUS) -count=1 -timeout 60m

# Without this, each package's tests would check again whether Vault needs to be rebuilt.
$(TESTING): export SIGNET_DEVSTACK_BIN ?= $(CURDIR)/bin/devstack

# Tests compare paths, and on macOS the temporary directory is behind a symbolic link.
$(TESTING): export TMPDIR := $(shell cd "$${TMPDIR:-/tmp}" && pwd -P)

# Property tests have a fixed seed, so that a rare case cannot fail an unrelated change. `make soak`
# keeps the defaults, a random seed and 100 cases, for those that do not set their own.
test test-containers test-race test-all cover: export RAPID_CHECKS ?= 25
$(filter-out soak,$(TESTING)): export RAPID_SEED ?= 1

CHECK_REDIS = redis-server --version 2>/dev/null | grep -qv ' v=[0-6]\.' || \
  echo "no redis-server 7.0 or later found: tests that run Redis as a process use miniredis, an imitation, or are skipped"

announce-test:
	@echo "Building Signet and Vault, then running the unit tests and the integration tests, with a line for each package."
	@echo "After \`make run\`, the first run takes about 6 minutes on two cores."

##@ Other tests

test-quick: PACKAGES = ./...
test-quick: ## run the fast tests, without those that need servers (PACKAGES=./issuer ARGS="-run NAME" for fewer)
	$(STATIC) $(TEST) -short $(PACKAGES) $(ARGS)

test-containers: PACKAGES = $(addprefix ./integration/core/,auditing keys release service vault)
test-containers: ## run most of integration/core with testcontainers, without the unit tests and without compiling Vault (pulls VAULT_IMAGE and REDIS_IMAGE if missing)
	@$(STATIC) integration/tools/containers.sh testutil/progress.sh $(TEST) -count=1 $(PACKAGES)

test-race: build devstack ## run only the tests of `make test`, with the race detector, which takes twice as long
ifeq ($(RACE),)
	@if [ -n "$$SIGNET_TEST_STRICT" ]; then echo "strict runs require -race: install a C compiler (apt-get install gcc)"; exit 1; fi
	@echo "no C compiler found: running without -race"
endif
	@$(CHECK_REDIS)
# CI sets this variable if it runs `make test` too.
ifeq ($(SKIP_SEQUENTIAL),)
	$(STATIC) $(TEST) $(addprefix ./,$(SEQUENTIAL))
endif
# Under the race detector, N integration packages keep N CPUs busy. More would only starve their
# servers, until Vault's and Redis's requests time out.
	$(TEST) $(RACE) -p $(CPUS) $(call packages,./integration/...,$(SHIPPED))
	$(TEST) $(RACE) $(call packages,./...,integration/... $(SEQUENTIAL) $(SHIPPED))

# The other modules need -count=1, because the test cache ignores files outside a test's module,
# such as the manual and the source of signet.
test-interop: build devstack ## run only the manual's commands and examples, with third-party libraries and gateways, but not their long tests
	$(STATIC) $(TEST) ./integration/shipped/manual
	cd integration/interop && $(STATIC) $(TEST) -count=1 ./...

test-all: test-race test-interop ## run test-race, test-interop, the rest of integration/shipped, deploy and devstack, but not the long tests or a cluster
	$(STATIC) $(TEST) $(call packages,$(addprefix ./,$(SHIPPED)),integration/shipped/manual)
	cd deploy/kubernetes && $(STATIC) $(TEST) -count=1 ./...
	cd devstack && $(STATIC) $(TEST) -count=1 ./...

# Several of these tests rotate keys within seconds, so they fail if too many share the cores.
test-long: build devstack ## run only the long tests, at a reduced size (10 to 30 minutes on two cores)
	$(TEST_LONG) $(RACE) -p 2 -parallel 2 -timeout 45m $(addprefix ./,$(filter-out $(LONG_STATIC),$(LONG_PACKAGES)))
	$(STATIC) $(TEST_LONG) -p 2 -parallel 2 -timeout 30m $(addprefix ./,$(LONG_STATIC) $(SIMULATION))
	cd integration/interop && $(STATIC) $(TEST_LONG) -count=1 -parallel 4 -timeout 30m ./...

# A statement counts as covered if any package's tests reach it.
cover: PACKAGES = $(call packages_except,$(SHIPPED))
cover: build devstack ## write the coverage of `make test`, except in child processes, to bin/cover.html (PACKAGES=./issuer for fewer tests)
	$(STATIC) $(TEST) -coverprofile bin/cover.out \
	  -coverpkg "$$($(GO) list -deps ./cmd/signet | grep '^signet/' | paste -s -d , -)" $(PACKAGES) >bin/cover.log; \
	  status=$$?; sed 's/coverage: .*//' bin/cover.log; exit $$status
	$(GO) tool cover -html bin/cover.out -o bin/cover.html
	@$(GO) tool cover -func bin/cover.out | awk 'END { print $$NF " of the statements are covered; see bin/cover.html" }'

FUZZTIME ?= 20s

fuzz: ## run each of the main module's fuzz targets for FUZZTIME (default 20s), and no other test
	@$(GO) list -f '{{.ImportPath}} {{.Dir}}' ./... | while read -r pkg dir; do \
	  for target in $$(grep -ohs '^func Fuzz[[:alnum:]_]*' "$$dir"/*_test.go | cut -d ' ' -f 2); do \
	    echo "$$pkg $$target"; $(STATIC) $(GO) test -vet=off -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) $$pkg || exit 1; \
	  done; done

##@ Before a release

# The script builds the devstack itself, so that it can reject a wrong binary first.
test-vault: ## run only the tests that involve Vault, against your own binary of Vault or OpenBao (SIGNET_VAULT_BIN=FILE)
	@$(STATIC) GO='$(GO)' integration/tools/vault.sh $(TEST_GCFLAGS) $(ARGS)

test-openbao: export OPENBAO_IMAGE ?= openbao/openbao:2.6.2
test-openbao: ## run only a selection of those tests against OpenBao (SIGNET_OPENBAO_BIN=FILE, or Docker with OPENBAO_IMAGE)
	@$(STATIC) GO='$(GO)' integration/tools/openbao.sh $(TEST_GCFLAGS) $(ARGS)

# The build tag keeps these tests out of every other run. integration/cluster/doc.go shows how
# to run them with kind.
test-cluster: images ## run the Kubernetes guide on a cluster, which it does not create (SIGNET_TEST_KUBECONFIG=FILE SIGNET_TEST_LOAD_IMAGES=COMMAND)
	$(STATIC) $(GO) test $(TEST_GCFLAGS) -tags cluster -vet=off -count=1 -timeout 30m -v $(ARGS) ./integration/cluster

# The soak does without the race detector, which would take hours at this size.
soak: export SIGNET_SOAK ?= 1
soak: build devstack ## run the packages with property tests or long tests that have a full size (100 rotations, 10,000 session histories, 10 failovers, 10,000 traced tokens)
	$(MAKE) -j 2 soak-models soak-servers

# The models compute while the servers' tests wait, so those can hold them up for long.
soak-models:
	$(STATIC) nice -n 19 env $(SOAK) -timeout 2h $(MODELS)

soak-servers:
	$(STATIC) $(TEST_LONG) -p 1 -parallel 2 -count=1 -timeout 60m -v $(filter ./integration/core/%,$(SOAK_PACKAGES))
	$(STATIC) $(SOAK) $(filter-out ./integration/core/% $(MODELS),$(SOAK_PACKAGES))

GOVULNCHECK_VERSION := v1.11.0

vulnerabilities: ## run govulncheck on the main module, without its tests, against vuln.go.dev (ARGS="-db URL" for another database)
	$(STATIC) $(GO) run golang.org/x/vuln/cmd/govulncheck@$(GOVULNCHECK_VERSION) $(ARGS) ./...

##@ Benchmarks

bench: build devstack ## benchmark tokens, logins, logouts, algorithms, sessions and the audit (about 25 minutes; ARGS=-h for options)
	$(STATIC) $(GO) build -o bin/bench ./integration/tools/bench && bin/bench $(ARGS)

bench-quick: build devstack ## benchmark only tokens and logouts, for two minutes, without enforcing most performance targets
	$(STATIC) $(GO) build -o bin/bench ./integration/tools/bench && bin/bench -quick -only tokens $(ARGS)

##@ Generated files

manifests: ## copy the alerts and the dashboard into deploy/chart, and generate deploy/kubernetes/manifests.yaml
	cp deploy/prometheus/alerts.yaml deploy/chart/files/alerts.yaml
	cp deploy/grafana/signet.json deploy/chart/files/dashboard.json
	cd deploy/kubernetes && $(STATIC) $(GO) run .

images: build ## build local images of signet and signet-dev, plus substitutes for missing vault and redis images, without pulling any
	$(BUILD) -o bin/signet-dev ./cmd/signet-dev
	$(BUILD) -o bin/vaultcli ./integration/tools/vaultcli
	deploy/images/build.sh
