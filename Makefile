# Everything here needs only Go; `make race` needs gcc too. `make` alone prints the menu.
GO ?= go
# The product is one static binary. The race detector is the only thing that needs cgo.
export CGO_ENABLED = 0
# The same flags everywhere, so that no package is compiled twice: -trimpath makes builds reproducible, and a release needs it.
# The compiler's profile, cmd/keelson/default.pgo, would compile every package again, so only `make build` uses it.
# They are added to whatever the environment sets.
export GOFLAGS := $(filter-out -trimpath -pgo=off,$(GOFLAGS)) -trimpath -pgo=off

FUZZTIME ?= 5s
# How long the tests of one package may take before they count as hung. On a busy machine they take five times as long as usual.
HUNG = 15m
RUN ?= .
# `make check` vets everything. Without -vet=off each go test would do so again, with other flags, and with all that is imported.
TEST = $(GO) test -vet=off
# Runs go test in the modules that follow, and ends with the counts of passed, failed and skipped tests.
REPORT = $(GO) run ./internal/testing/testreport
# The compiler, the linker and vet are faster with more memory. The tests themselves run with the default.
ROOMY = GOGC=400
EVERYDAY = -vet=off -exec 'env -u GOGC' -timeout $(HUNG) -run '$(RUN)' ./...
# Random histories that `make compat` plays to both servers.
HISTORIES ?= 100
# The targets that `make nightly` runs.
PARTS = lint race mutants compat h2spec interop clients monitoring console backup backupsim helm kubernetes packages fuzz faults \
	cluster imports sick

.DEFAULT_GOAL := help
.PHONY: help build run test check unit integration clients short race sim mutants compat cluster sick imports nightly bench pgo fuzz lint proto kubeschema dump clean monitoring console helm kubernetes packages release faults h2spec interop backup backupsim

##@ Every day
help: ## print this menu
	@awk 'BEGIN { FS = ":.*## " } \
		/^##@/ { printf "\n%s\n", substr($$0, 5) } \
		/^[a-z0-9-]+:.*## / { printf "  make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build ./keelson, one static binary
	$(GO) build -pgo=auto -o keelson ./cmd/keelson

run: ## build ./keelson quickly and start a node on etcd's default addresses, data in ./default.keelson
	$(GO) build -o keelson ./cmd/keelson
	./keelson

test: check ## everything to run before a commit: check, unit, integration
	$(ROOMY) $(REPORT) . test -- $(EVERYDAY)

##@ Parts of it
check: ## vet and gofmt; the modules of the nightly tests have all that they require
	@bad=$$(gofmt -l *.go cmd examples internal packaging $(filter-out test/bin/,$(wildcard test/*/))); if [ -n "$$bad" ]; then \
		echo "not formatted, run gofmt -w on:"; echo "$$bad"; exit 1; fi
	$(ROOMY) $(GO) vet ./...
	cd test && $(ROOMY) $(GO) vet ./...
	@for dir in packaging/release test/external/conformance test/external/helm; do (cd $$dir && $(GO) list -deps -test ./... >/dev/null) || exit 1; done

unit: ## tests of the packages (RUN=pattern picks)
	$(ROOMY) $(REPORT) . -- $(EVERYDAY)

integration: ## started binaries, stock clients, a real etcd beside (RUN=pattern picks)
	$(ROOMY) $(REPORT) test -- $(EVERYDAY)

compat: ## play the scenarios to a real etcd, then to keelson, and random histories to both (RUN=Scenarios/NAME picks)
	@cd test && export RUN='$(RUN)'; failed=0; \
	echo "== a real etcd: are the written answers still its own?"; \
	KEELSON_TEST_SERVER=etcd $(GO) test -count=1 -timeout 10m -run "$$RUN" ./e2e/compat || failed=1; \
	echo "== keelson: does it answer the same?"; \
	$(GO) test -count=1 -timeout 10m -run "$$RUN" ./e2e/compat -args -histories=$(HISTORIES) || failed=1; \
	exit $$failed

clients: ## stock clients for Python, Node and Java against a real etcd, then keelson (installs them; needs Debian)
	@test/external/clients/install.sh
	@cd test && failed=0; for server in etcd keelson; do \
		echo "== $$server"; \
		KEELSON_TEST_SERVER=$$server $(GO) test -count=1 -timeout 60m -run '$(RUN)' ./external/clients -args -installed || failed=1; \
	done; exit $$failed

short: ## tests of the packages, the long ones shortened
	$(GO) test -short ./...

##@ Now and then
race: ## tests of the packages under the race detector (needs gcc; SHORT=-short shortens the long ones, PACKAGES= picks)
	@# repolint and testreport start no goroutines.
	CGO_ENABLED=1 $(ROOMY) $(REPORT) . -- -vet=off -exec 'env -u GOGC' -race $(SHORT) -timeout 20m $(or $(PACKAGES),$$($(GO) list ./... | grep -v -e /repolint -e /testreport))

sim: ## simulate a cluster and print its trace (SEED=3), or many without (RUNS=100); NODES=, DURATION=2m, RESULTS=file, SCENARIO=file
	@$(GO) run ./internal/testing/sim/cmd -seed=$(or $(SEED),0) -runs=$(or $(RUNS),0) -nodes=$(or $(NODES),0) \
		-duration=$(or $(DURATION),2m) -results='$(RESULTS)' -scenario='$(SCENARIO)'

mutants: ## plant one bug at a time and check that a test detects it (RUN=pattern picks; continues an interrupted run)
	$(GO) run ./internal/testing/mutants -run '$(RUN)'

cluster: ## break clusters for long: kills, partitions, bad disks, lost members (RUN=pattern picks)
	cd test && $(GO) test -count=1 -timeout 120m -run '$(RUN)' ./e2e/cluster -args -long

sick: ## make one member sick in every way, and write docs/reference/failures.md (RUN=full-disk/leader picks; SERVERS=keelson keeps etcd's results)
	@cd test && failed=0; for server in $(or $(SERVERS),etcd keelson); do \
		echo "== $$server"; \
		KEELSON_TEST_SERVER=$$server $(TEST) -count=1 -timeout 120m -run 'Cell/$(RUN)' ./e2e/sick -args -long || failed=1; \
	done; $(TEST) -count=1 ./e2e/sick -args -page && exit $$failed

imports: ## the integration tests in their long form: data of every release of etcd and of kine, random kills and swaps by the dozen (RUN=pattern picks)
	cd test && $(GO) test -count=1 -timeout 120m -run '$(RUN)' ./e2e/integration -args -long

faults: ## let every disk operation fail, and the power go at every one, where files are restored, imported, exported, copied (RUN=pattern picks)
	KEELSON_FAULTS=all $(GO) test -count=1 -timeout 60m -run '$(or $(filter-out .,$(RUN)),DiskFaults)' \
		$$(grep -rl --include='*_test.go' 'DiskFaults(t' internal | xargs -n1 dirname | sort -u | sed 's,^,./,')

monitoring: ## evaluate the alerts and dashboards with a real Prometheus (unpacks it; needs Debian)
	@test/external/monitoring/install.sh
	cd test && $(GO) test -count=1 -timeout 10m -run '$(RUN)' ./external/monitoring

console: ## test the web console in Chromium (installs it; SCREENSHOTS=dir stores pictures of all views)
	@test/external/console/install.sh
	cd test && $(GO) test -count=1 -timeout 10m -run '$(RUN)' ./external/console -args -browser -screenshots='$(abspath $(SCREENSHOTS))'

helm: ## render the Helm chart and run its containers (installs helm with micromamba; needs root for namespaces)
	@test/external/helm/install.sh
	cd test/external/helm && $(GO) test -count=1 -timeout 20m -run '$(RUN)' .

kubernetes: ## run a Kubernetes control plane on three members, and the Helm chart in it (installs it with micromamba)
	@test/external/kubernetes/install.sh
	cd test && $(GO) test -count=1 -timeout 60m -run '$(RUN)' -v ./external/kubernetes -args -installed

backup: ## back a cluster up into a directory and a bucket of SeaweedFS (installs it with micromamba)
	@test/e2e/backup/install.sh
	cd test && $(GO) test -count=1 -timeout 10m -run '$(RUN)' ./e2e/backup -args -bucket

backupsim: ## kill, rewind and damage a cluster with a backup for simulated DAYS (14), and restore whatever it claims
	KEELSON_TEST_DAYS=$(or $(DAYS),14) $(TEST) -count=1 -timeout 60m -run ClaimsAreRestorable ./internal/backup

h2spec: ## test the HTTP/2 of the gRPC transport with h2spec (RUN=H2spec/http2/6.9 picks)
	cd test/external/conformance && $(GO) test -count=1 -timeout 20m -run '$(or $(filter-out .,$(RUN)),H2spec)' .

interop: ## run gRPC's interoperability cases against the gRPC transport (RUN=Interop/ping_pong picks)
	cd test/external/conformance && $(GO) test -count=1 -timeout 60m -run '$(or $(filter-out .,$(RUN)),Interop)' .

packages: ## build a release twice and compare it; install, upgrade and remove its packages, with systemd in a container (needs root, debootstrap and micromamba)
	@packaging/release/install.sh
	cd packaging/release && $(GO) test -count=1 -timeout 60m -run '$(RUN)' -v .
	@# 32-bit ARM: the transport's limits do not fit into an int. gRPC has another text for this one message.
	GOARCH=386 $(TEST) -skip '/a_message_of_4_GiB' ./internal/api/grpchttp2

nightly: ## everything that is too long for every day; skips the parts that have passed on this commit (PARTS= picks)
	@MAKE='$(MAKE)' .ci/nightly $(PARTS)

bench: ## measure keelson beside a real etcd (ARGS=-quick for a first look)
	cd test && $(GO) run ./tools/bench $(ARGS)

pgo: ## renew the compiler's profile from Kubernetes' load and from small reads and writes
	set -e; dir=$$(mktemp -d); cd test; \
	$(GO) run ./tools/bench -b keelson -rows kubesteady,kubefull,putstreams,getstreams -blocks 1 -profile $$dir; \
	$(GO) tool pprof -proto $$dir/*.pprof > $$dir/merged; mv $$dir/merged ../cmd/keelson/default.pgo; rm -r $$dir

fuzz: ## every fuzz target for FUZZTIME (5s)
	@set -e; for dir in $$(grep -rl --include='*_test.go' '^func Fuzz' internal | xargs -n1 dirname | sort -u); do \
		for target in $$(cat $$dir/*_test.go | sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*/\1/p'); do \
			echo "$$dir $$target"; \
			$(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) ./$$dir; \
		done; \
	done

lint: ## golangci-lint on new code (installs it)
	@$(ROOMY) .ci/lint

proto: ## generate the code of the services in .proto files
	cd test && $(GO) run ./tools/protogen

kubeschema: ## generate the names of Kubernetes' fields
	cd test/tools/kubeschema && $(GO) run . ../../../internal/base/kubeobject/schema.txt

release: ## build binaries, packages and the container image into dist (ARGS="-only linux-amd64" for one platform)
	cd packaging/release && $(GO) run . $(ARGS)

##@ Looking inside
dump: ## print a data directory readably (DIR=default.keelson)
	$(GO) run ./cmd/keelson dump --data-dir $(or $(DIR),default.keelson)

clean: ## remove what these targets built
	rm -rf keelson bin dist test/bin
