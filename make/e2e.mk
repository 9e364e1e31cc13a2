# Tests of whole clusters, whose hosts are network namespaces of this machine.

E2E_TIMEOUT ?= 40m
TORTURE     ?= 10m
KILLS       ?= 50

# -count=1: the binary under test is not among the inputs that go's test cache knows of.
e2e: build released images kubectl helm operator test-packages ## clusters of several hosts on this machine
	go test -count=1 -timeout $(E2E_TIMEOUT) ./e2e/...

helm:
	cd e2e/programs/helm && go build -ldflags '-s -w' -o $(CURDIR)/bin/helm helm.sh/helm/v4/cmd/helm

operator:
	cd e2e/programs/operator && go build -ldflags '-s -w' -o $(CURDIR)/bin/operator .

# The releases that the upgrade tests start from, each built from the repository's history by its own Makefile.
RELEASED := v0.1.0 v0.2.0
COMMIT_v0.1.0 := c7fcd8f
COMMIT_v0.2.0 := 5369ff2
OLDEST   := $(firstword $(RELEASED))

released: $(RELEASED:%=bin/holt-%) ## bin/holt-NAME for each release, built from the history

$(RELEASED:%=bin/holt-%): bin/holt-%:
	@git cat-file -e '$(COMMIT_$*)^{commit}' 2>/dev/null || { \
		echo 'make: the upgrade tests need release $*, which this checkout lacks; use a full clone, or run: git fetch --unshallow' >&2; \
		exit 1; }
	source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; \
	git archive $(COMMIT_$*) | tar -x -C "$$source"; \
	$(MAKE) -C "$$source" build VERSION=$*; \
	install -D "$$source/bin/holt" $@.new; \
	mv $@.new $@

# SEED=N repeats a schedule of faults.
TORTURE_FLAGS = $(if $(SEED),-seed $(SEED))

torture: build images kubectl test-packages ## what clients see under faults, for TORTURE=10m and KILLS=50 kills of all servers
	go run ./e2e/torture $(TORTURE_FLAGS) -for $(TORTURE)
	go run ./e2e/torture $(TORTURE_FLAGS) -rounds $(KILLS)

# Debian creates and starts a database when PostgreSQL is installed, unless a file in this folder forbids it.
NO_DATABASE := /etc/postgresql-common/createcluster.d/holt.conf

postgresql:
	@! compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || exit 0; \
	trap 'rm -f $(NO_DATABASE)' EXIT; \
	mkdir -p $(dir $(NO_DATABASE)); \
	echo 'create_main_cluster = false' >$(NO_DATABASE); \
	$(MAKE) postgresql-packages

postgresql-packages:
	$(call install,postgresql)

# ONLY='cut,power cut' selects kinds of faults.
chaos: build images kubectl test-packages postgresql ## PostgreSQL, a site and Jobs under faults, FOR=10m; SEED=N repeats a schedule
	go run ./e2e/chaos $(if $(FOR),-for $(FOR)) $(if $(SEED),-seed $(SEED)) $(if $(ONLY),-only '$(ONLY)')

chaos-short:
	$(MAKE) chaos FOR=1m SEED=7 ONLY=
