# Lint, and the tests of single packages.

FUZZTIME    ?= 20s
HOURS       ?= 50
# More flags for go test in test, check and unit. TESTFLAGS=-count=1 ignores cached results.
TESTFLAGS   ?=

# libcontainer does not compile without cgo, and everything else is built without it: each is read as it is built.
PURE = $$(go list ./... | grep -vE '/agent/shim(/|$$)')
UNITS = $$(go list ./... | grep -vE '/holt/e2e(/|$$)')

# Files that end with .sh or begin with the #! of a shell. find works in a source archive too, which git does not.
SCRIPTS = $$(find . \( -path ./bin -o -name .git -o -name .vagrant -o -name node_modules \) -prune -o -type f \( -name '*.sh' -o ! -name '*.*' \) \
	-exec awk 'FILENAME ~ /\.sh$$/ || /^\043!.*[ \/](ba)?sh( |$$)/ { print FILENAME } { nextfile }' {} +)

# go vet belongs to lint, and a binary without debug information links in half the time.
GO_TEST = go test -vet=off -ldflags='-s -w' $(TESTFLAGS)
# Many tests wait more than they compute, so two packages run for each core.
UNIT_TEST = $(GO_TEST) -json -p $$((2 * $$(nproc)))
# Ends each command of UNIT_TEST. It prints what plain go test would, and keeps the results for the summary of .ci/run.
REPORT = | bin/testreport print

testreport:
	go build -ldflags '-s -w' -o bin/testreport ./internal/testkit/testreport

# $(call without,WHAT,PACKAGES) says what lint leaves out for want of a program. Under lint-all, nothing may be left out.
without = echo 'make: lint leaves out $(1); on Debian, install $(2)' >&2; $(if $(COMPLETE),exit 1,true)

check: lint testreport ## lint and the quick tests; needs no root, installs nothing
	$(UNIT_TEST) -short ./... $(REPORT)
	@echo 'make check has skipped the slow tests$(if $(filter 0,$(shell id -u)),, and the tests that need root); .ci/run runs them.'

quick unit: export HOLT_TEST_ROOT := 1
quick unit: export HOLT_SHIM := $(CURDIR)/$(SHIM)

quick: test-packages shim testreport ## only the quick tests of make test
	$(UNIT_TEST) -short $(PURE) $(REPORT)
	$(SHIM_ENV) $(UNIT_TEST) -short -tags '$(SHIM_TAGS)' ./agent/shim/... $(REPORT)

lint-all: COMPLETE := yes
lint-all: lint-packages lint

lint-packages:
	$(call install,$(BUILD_PACKAGES) shellcheck)

lint: ## gofmt, go vet, staticcheck, shellcheck and actionlint
	@unformatted=$$(gofmt -l .); \
	[ -z "$$unformatted" ] || { printf 'not formatted; run gofmt -w on:\n%s\n' "$$unformatted" >&2; exit 1; }
	go vet $(PURE)
	cd packaging/kubectl && go vet .
	go -C packaging/tools vet .
	go tool staticcheck $(PURE)
	staticcheck=$$(go tool -n staticcheck); cd packaging/tools && "$$staticcheck" .
	@if command -v "$$(go env CC)" >/dev/null && pkg-config --exists libseccomp 2>/dev/null; then $(MAKE) lint-shim; \
	else $(call without,agent/shim,$(BUILD_PACKAGES)); fi
	@if command -v shellcheck >/dev/null; then $(MAKE) lint-scripts; else $(call without,the shell scripts,shellcheck); fi
	go -C e2e/programs/linters tool actionlint $(CURDIR)/.github/workflows/*.yaml

# go test ignores the build constraints of named files.
clients: ## type-check holt for macOS and Windows; make dist builds it
	go run ./internal/testkit/typecheck . $(ALL_CLIENTS)
	cd cli && $(GO_TEST) $$(GOOS=darwin go list -f '{{join .GoFiles " "}}') system_other_test.go

MEMBERS ?= 1000

gossip-scale: ## gossip with MEMBERS=1000 members in virtual time: all join, a killed member is missed, no other is lost
	go test -count=1 -timeout 1h -v -run '^TestManyMembers$$' ./internal/gossip -members $(MEMBERS) -quiet 2m

vulncheck: shim ## known vulnerabilities in the code that holt and its shim call; asks Go's vulnerability database
	govulncheck=$$(go -C e2e/programs/linters tool -n govulncheck); $(SHIM_ENV) "$$govulncheck" -tags '$(SHIM_TAGS)' . ./agent/shim

lint-shim:
	$(SHIM_ENV) go vet -tags '$(SHIM_TAGS)' ./agent/shim/...
	$(SHIM_ENV) "$$(CGO_ENABLED=0 go tool -n staticcheck)" -tags '$(SHIM_TAGS)' ./agent/shim/...

lint-scripts:
	shellcheck --external-sources --source-path=SCRIPTDIR $(SCRIPTS)

bin/nginx:
	$(call unpack,nginx libnginx-mod-http-headers-more-filter,$@)

# The slow tests that call testkit.WithoutRace, as a pattern for -run and their packages. make test runs the quick ones.
SLOW_WITHOUT_RACE = $$(grep -rlF --include='*_test.go' 'testkit.WithoutRace(' . | sort | xargs awk ' \
	/^func / { name = $$2; sub(/\(.*/, "", name); slow = withoutRace = 0 } \
	/testkit\.Slow\(/ { slow = 1 } \
	/testkit\.WithoutRace\(/ { withoutRace = 1 } \
	/^}/ && slow && withoutRace { dir = FILENAME; sub(/[^\/]*$$/, "", dir); dirs = dirs " " dir; names = names "|^" name "$$" } \
	END { print substr(names, 2) dirs }')

# The race detector is C code, and with cgo on the tests see the shim's packages as the shim is built.
# By default, a program with the detector sleeps for a second before it exits.
# ./server takes minutes, so it starts first. Otherwise it would still be running when all other packages have finished.
unit: test-packages shim testreport restic bin/nginx ## all packages under the race detector, and their slow tests; needs root
	$(call install,nghttp2-client podman buildah)
	CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(UNIT_TEST) -race -tags seccomp -timeout 15m ./server $(UNITS) $(REPORT)
	$(UNIT_TEST) -run $(SLOW_WITHOUT_RACE) $(REPORT)
	$(UNIT_TEST) -tags failpoints -run Killed ./agent/pods ./agent/image ./agent/devices ./agent/volume/sized ./agent/volume/transfer $(REPORT)
	(cd packaging/tools && $(UNIT_TEST) .) $(REPORT)

# The test runs in a network namespace, so that the browser reaches nothing but loopback.
chromium: ## Chromium as a slow client of HTTP/2; needs root
	$(call install,chromium iproute2)
	HOLT_TARGET=$@ $(GO_TEST) -count=1 -exec "unshare --net sh -c 'ip link set lo up && exec \"\$$@\"' sh" ./agent/sites/httpproxy \
		-run '^TestSlowClientOfChromium$$' -chromium chromium

# go fuzzes one test at a time. Without a limit, it can spend all of that time on shortening one input.
# Go 1.26 sometimes reports the end of the time as a failure (go.dev/issue/75804), so such a run is repeated.
fuzz: shim ## each fuzz test for FUZZTIME=20s
	@output=$$(mktemp); trap 'rm "$$output"' EXIT; trap 'exit 130' INT; failed=; \
	fuzz() { $(SHIM_ENV) go test -tags '$(SHIM_TAGS)' -run '^$$' -fuzz "^$$1$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 100x $$2 | tee "$$output"; }; \
	only_time_ran_out() { grep -qx '    context deadline exceeded' "$$output"; }; \
	for file in $$(grep -rlE --include='*_test.go' '^func Fuzz' .); do \
		for name in $$(sed -nE 's/^func (Fuzz[A-Za-z0-9_]+).*/\1/p' $$file); do \
			package=$$(dirname $$file); \
			fuzz $$name $$package || { only_time_ran_out && fuzz $$name $$package; } || failed="$$failed $$package:$$name"; \
		done; \
	done; \
	[ -z "$$failed" ] || { echo "make: these fuzz tests failed:$$failed" >&2; exit 1; }

# Prints simulated hours, operations, faults by kind, and violations with their schedule.
simulate: ## clusters in virtual time for HOURS=50 of it, or FOR=10m of real time, from SEED on
	go test ./server/consensus/simulate -count=1 -v -timeout 0 -run '^TestSimulate$$' -args -simulate.hours=$(HOURS) \
		$(if $(FOR),-simulate.for=$(FOR)) -simulate.seed=$(or $(SEED),$$SRANDOM)

simulate-bugs: ## the simulator with each seeded bug, which it must find
	go test -tags seededbugs ./server/consensus/simulate -count=1 -v -timeout 0 -run '^TestSeededBugs' \
		$(if $(BUGS),-args -simulate.bugs=$(BUGS))
	go test -tags seededbugs ./server/controllers/nodelifecycle -count=1 -v -run '^TestSeededBugs$$'

# A handful that are found within seconds; the plain build's short run is among the unit tests.
simulate-short:
	$(MAKE) simulate-bugs BUGS=skipped-precondition,map-order,lost-event,stale-read,vote-not-persisted,snapshot-not-synced
