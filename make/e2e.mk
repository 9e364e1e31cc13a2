# Tests of whole clusters, whose hosts are network namespaces of this machine.

E2E_TIMEOUT ?= 60m
TORTURE     ?= 10m
KILLS       ?= 50

# The releases whose clusters and backups this build must take over, each built from the repository's history by its own Makefile.
RELEASED := v0.1.0 v0.2.0 v0.3.0 v0.4.0
COMMIT_v0.1.0 := c7fcd8f70867c6a182e86e74b9de386f5f0f904d
COMMIT_v0.2.0 := 5369ff2b4ac04e812ec42c84d927c05383694912
COMMIT_v0.3.0 := a9e3102b28710742048ea92a64932a59c8c2fd6f
COMMIT_v0.4.0 := 3a3559b446555f110f8d648739e343201367f05b
NEWEST   := $(lastword $(RELEASED))

# -count=1: the binary under test is not among the inputs that go's test cache knows of.
# -p 1: a package's clusters share the processors neither with another package nor with the compiler.
E2E = HOLT_TEST_ROOT=1 HOLT_TARGET=$@ $(GO_TEST) -count=1 -p 1 -timeout $(E2E_TIMEOUT)

# The packages of e2e with slow tests. make test has run all tests of the others.
SERIAL_PACKAGES := ./e2e ./e2e/addresses ./e2e/backups ./e2e/chaos ./e2e/chaos/operator
# These mostly wait, so two of them run at once. Chromium cancels its requests when a network interface appears, but networks and ssh
# keep theirs in their own namespaces. Those two also copy the machine's mounts, so no package in this list may use loop devices.
PAIRED_PACKAGES := ./e2e/networks ./e2e/console ./e2e/ssh

smoke: build images kubectl test-packages testreport ## only the smoke test of make test
	$(E2E) -json -run '^TestSmoke$$' ./e2e $(REPORT)

e2e: e2e-programs testreport ## clusters of several hosts on this machine, and a short chaos run
	status=0; \
	$(E2E) -json -skip '^TestSmoke$$' $(SERIAL_PACKAGES) $(REPORT) || status=1; \
	$(E2E) -json -p 2 $(PAIRED_PACKAGES) $(REPORT) || status=1; \
	exit $$status

# The tests of ACME start Pebble with go run, which then finds it compiled.
e2e-programs: build bin/holt-$(NEWEST) images kubectl restic minio helm operator csi devices distribution test-packages postgresql prometheus bin/openssh browser ## all that make e2e runs
	$(call install,podman buildah sqlite3 busybox-static restic jq openssl)
	go build -o /dev/null ./internal/testkit/acmetest/pebble

e2e-releases: build released images kubectl test-packages ## this build takes over a stopped cluster of each release, and restores its backup
	$(E2E) -v -run '^Test(ReplaceBinaries|BackupOfTheRelease)$$' ./e2e

e2e-networks: build bin/holt-$(NEWEST) images kubectl restic test-packages postgresql ## rented servers, 1:1 NAT and homes, with 100 ms of delay and 1 % loss
	$(call install,podman buildah crun python3-pip python3-pg8000)
	go build -o /dev/null ./internal/testkit/acmetest/pebble
	HOLT_GUESTBOOK_ENGINE=podman $(E2E) -v -run '^Test' ./e2e/networks

LONG ?= StarvedServers|PowerCut|OneWriter|LargeBackup|ANamespaceHarmsOnlyItself

e2e-long: build images kubectl test-packages ## the long forms of the tests of starved servers, power cuts, partitions, backups and limits
	HOLT_STARVED_FOR=10m HOLT_POWER_CUTS=50 HOLT_PARTITIONS=20 HOLT_BACKUP_MB=200 HOLT_FULL_LIMITS=. \
		$(E2E) -parallel 1 -v -run '^Test($(LONG))$$' ./e2e

e2e-deploy: ENGINE = podman
e2e-deploy: build images kubectl restic minio test-packages postgresql bin/nginx ## holt deploy with ENGINE=podman or buildah: HTTPS, updates under load and behind nginx, and the loss of every machine
	$(call install,podman buildah crun python3-pip python3-pg8000)
	HOLT_GUESTBOOK_ENGINE=$(ENGINE) $(E2E) -v -run '^TestDeploy' ./e2e

e2e-undo: ENGINE = podman
e2e-undo: build bin/holt-$(NEWEST) images kubectl restic helm operator test-packages postgresql ## namespaces come back after a deletion, after a bad migration and as a copy
	$(call install,podman buildah crun python3-pip python3-pg8000 jq openssl)
	HOLT_GUESTBOOK_ENGINE=$(ENGINE) $(E2E) -v -run '^TestUndo' ./e2e

e2e-agents: AGENTS = 100
e2e-agents: build images kubectl test-packages ## AGENTS=100 real agents: pods talk, a killed host is noticed, no other is lost in FOR=10m
	HOLT_AGENTS=$(AGENTS) HOLT_AGENTS_FOR=$(FOR) $(E2E) -v -run '^TestManyAgents$$' ./e2e

e2e-alerts: build images kubectl test-packages ## no alert in FOR=30m of everyday work, and one each for a failing site and a killed node
	HOLT_QUIET_FOR=$(FOR) $(E2E) -v -run '^TestAlertsOfARealCluster$$' ./e2e

e2e-sleep: CYCLES = 1000
e2e-sleep: build images kubectl test-packages ## CYCLES=1000 of sleeping and waking, raced against clients while the leader and agents are killed
	HOLT_SLEEP_CYCLES=$(CYCLES) $(E2E) -v -run '^TestSleepLosesNoClient$$' ./e2e

e2e-backup-consistency: BACKUPS = 100
e2e-backup-consistency: build images kubectl restic test-packages postgresql ## BACKUPS=100 backups each of a busy PostgreSQL and SQLite, all restored and checked
	$(call install,sqlite3)
	HOLT_BACKUPS=$(BACKUPS) $(E2E) -v -run '^TestConsistency$$' ./e2e/backups

e2e-backup-kills: build images kubectl restic minio test-packages ## kill -9 of the agent, the leader and restic at each step of a backup, a prune and a restore
	HOLT_ALL_KILLS=1 $(E2E) -v -run '^TestKills' ./e2e/backups

helm:
	cd e2e/programs/helm && go build -ldflags '-s -w' -o $(CURDIR)/bin/helm helm.sh/helm/v4/cmd/helm

distribution:
	go -C e2e/programs/distribution build -ldflags '-s -w' -o $(CURDIR)/bin/distribution github.com/opencontainers/distribution-spec/conformance

operator:
	cd e2e/programs/operator && go build -ldflags '-s -w' -o $(CURDIR)/bin/operator .

csi:
	go -C e2e/programs/csi vet ./...
	go -C e2e/programs/csi build -ldflags '-s -w' -o $(CURDIR)/bin/csi .

devices:
	go -C e2e/programs/devices vet ./...
	go -C e2e/programs/devices build -ldflags '-s -w' -o $(CURDIR)/bin/devices .

e2e-devices: build images kubectl devices test-packages ## Kubernetes' sample device plug-in through restarts, an update and a power cut
	$(call install,busybox-static)
	go -C e2e/conformance/kubernetes/suite build -ldflags '-s -w' -o $(CURDIR)/bin/ k8s.io/kubernetes/test/images/sample-device-plugin
	HOLT_SAMPLE_DEVICE_PLUGIN=$(CURDIR)/bin/sample-device-plugin $(E2E) -v -run '^TestSampleDevicePlugin$$' ./e2e

alerts: prometheus ## the shipped alert rules, checked and tested by promtool
	cd packaging/monitoring && $(CURDIR)/bin/promtool check rules alerts.yaml && $(CURDIR)/bin/promtool test rules alerts_test.yaml

bin/openssh:
	$(call install,openssh-client libwrap0)
	$(call unpack,openssh-server,$@)

prometheus: bin/prometheus

# This also provides bin/promtool, which newer releases of Debian have in a package of its own.
bin/prometheus:
	@command -v apt-get >/dev/null || { echo 'make: copy prometheus and promtool into bin/' >&2; exit 1; }
	$(call unpack,prometheus $$(apt-cache pkgnames promtool),$@-package)
	mv $@-package/usr/bin/promtool $@-package/usr/bin/prometheus bin/
	rm -r $@-package

MINIO         ?= $(shell command -v minio)
MINIO_VERSION := 2025.01.20.14.49.07

# Debian has no MinIO, and building it from source takes minutes. conda-forge's program is static, so it needs no other package.
minio: ## bin/minio, the S3 server of the tests: a copy of MINIO=FILE or of the one in PATH, or else conda-forge's
	@if [ -n '$(MINIO)' ]; then \
		[ '$(MINIO)' -ef bin/minio ] || install -D '$(MINIO)' bin/minio; \
	elif [ ! -x bin/minio ]; then \
		command -v micromamba >/dev/null || { echo 'make: the tests need MinIO; install micromamba, or install MinIO and set MINIO=FILE' >&2; exit 1; }; \
		echo 'unpacking MinIO into bin/'; \
		work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; \
		micromamba create --quiet --yes --root-prefix "$$work/root" --prefix "$$work/env" --no-deps \
			--override-channels --channel conda-forge minio-server=$(MINIO_VERSION); \
		install -D "$$work/env/bin/minio" bin/minio.new; \
		mv bin/minio.new bin/minio; \
	fi

# Without the check for .git, an archive would ask the repository in which it was unpacked.
in-history = [ -e .git ] && git cat-file -e '$(COMMIT_$(1))^{commit}' 2>/dev/null
NO_HISTORY := this source tree has no history to build it from. Use a full clone, or in a shallow clone run: git fetch --unshallow

released: $(RELEASED:%=bin/holt-%) ## bin/holt-NAME for each release, built from the history

# With this build's GOFLAGS, a release finds its dependencies in the build cache.
$(RELEASED:%=bin/holt-%): bin/holt-%:
	@$(call in-history,$*) || { echo 'make: release $* is missing, and $(NO_HISTORY)' >&2; exit 1; }
	source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; \
	git archive $(COMMIT_$*) | tar -x -C "$$source"; \
	$(MAKE) -C "$$source" build VERSION=$* GOFLAGS="$$GOFLAGS"; \
	install -D "$$source/bin/holt" $@.new; \
	mv $@.new $@

# Add a new release to RELEASED first, and commit the archive.
release-data: build images kubectl test-packages bin/holt-$(NEWEST) ## record the data that the newest release writes, for the tests of formats
	go run ./e2e/formats bin/holt-$(NEWEST) internal/testkit/releasedata/$(NEWEST).zip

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

# ONLY='cut,power cut' selects kinds of faults, and actions of the operator.
CHAOS = go run ./e2e/chaos $(if $(FOR),-for $(FOR)) $(if $(SEED),-seed $(SEED)) $(if $(ONLY),-only '$(ONLY)')

chaos: build images kubectl restic test-packages postgresql ## workloads under faults, then an operator at work, each FOR=10m; SEED=N repeats a schedule
	$(CHAOS)

chaos-operator: build images kubectl restic test-packages ## only the operator's part of make chaos: restores, moves, deletions and Holt's advice
	$(CHAOS) -run operator

chaos-csi: build images kubectl csi test-packages postgresql ## PostgreSQL on a CSI volume through a power cut, a reboot and a partition
	$(E2E) -v -run '^TestPostgreSQLOnACSIVolume$$' ./e2e/chaos

chaos-short: build images kubectl restic test-packages postgresql ## only the short chaos runs of make e2e
	$(E2E) -v -run '^TestShort(Operator)?Run$$' ./e2e/chaos
