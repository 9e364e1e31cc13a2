# Lint, and the tests of single packages.

FUZZTIME    ?= 20s
HOURS       ?= 50

# libcontainer does not compile without cgo, and everything else is built without it: each is read as it is built.
PURE = $$(go list ./... | grep -vE '/agent/shim(/|$$)')

lint: shim ## gofmt, go vet and staticcheck
	@unformatted=$$(gofmt -l .); \
	[ -z "$$unformatted" ] || { printf 'not formatted; run gofmt -w on:\n%s\n' "$$unformatted" >&2; exit 1; }
	go vet $(PURE)
	$(SHIM_ENV) go vet -tags '$(SHIM_TAGS)' ./agent/shim/...
	cd packaging/kubectl && go vet .
	go -C packaging/tools vet .
	go tool staticcheck $(PURE)
	staticcheck=$$(go tool -n staticcheck); cd packaging/tools && "$$staticcheck" .
	$(SHIM_ENV) "$$(CGO_ENABLED=0 go tool -n staticcheck)" -tags '$(SHIM_TAGS)' ./agent/shim/...

# The race detector is C code, and with cgo on the tests see the shim's packages as the shim is built.
unit: shim test-packages ## the tests of all packages, under the race detector
	CGO_ENABLED=1 go test -race -tags seccomp -timeout 15m $$(go list ./... | grep -v '^github.com/holt-project/holt/e2e')
	go test -tags failpoints -run Killed ./agent/pods ./agent/image
	go -C packaging/tools test .

# go fuzzes one test at a time.
fuzz: shim ## each fuzz test for FUZZTIME=20s
	@for file in $$(grep -rlE --include='*_test.go' '^func Fuzz' .); do \
		for name in $$(sed -nE 's/^func (Fuzz[A-Za-z0-9_]+).*/\1/p' $$file); do \
			$(SHIM_ENV) go test -tags '$(SHIM_TAGS)' -run '^$$' -fuzz "^$$name$$" -fuzztime $(FUZZTIME) $$(dirname $$file); \
		done; \
	done

# Prints simulated hours, operations, faults by kind, and violations with their schedule.
simulate: ## clusters in virtual time for HOURS=50 of it, or FOR=10m of real time, from SEED on
	go test ./server/consensus/simulate -count=1 -v -timeout 0 -run '^TestSimulate$$' -args -simulate.hours=$(HOURS) \
		$(if $(FOR),-simulate.for=$(FOR)) $(if $(SEED),-simulate.seed=$(SEED))

simulate-bugs: ## the simulator with each seeded bug, which it must find
	go test -tags seededbugs ./server/consensus/simulate -count=1 -v -timeout 0 -run '^TestSeededBugs' \
		$(if $(BUGS),-args -simulate.bugs=$(BUGS))
	go test -tags seededbugs ./server/controllers/nodelifecycle -count=1 -v -run '^TestSeededBugs$$'

# A handful that are found within seconds; the plain build's short run is among the unit tests.
simulate-short:
	$(MAKE) simulate-bugs BUGS=skipped-precondition,map-order,lost-event,stale-read,vote-not-persisted,snapshot-not-synced
