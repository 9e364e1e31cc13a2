# Holt's build. GNU make on Debian, as root; everything else that is needed is installed by the targets that
# need it: C tools from the distribution (only when missing), Go modules by go itself. Nothing else is fetched.
#
#   make run     a cluster of 3 servers and 2 agents on this machine, with the example on it
#   make test    every check and test
#   make help    the other targets

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := build
# Targets start Go builds, which use every core by themselves; run side by side they would only compete for memory.
.NOTPARALLEL:
MAKEFLAGS += --no-print-directory

# One set of flags for every go command: packages compiled by one target are then reused by the next. In all
# there are two variants of each package, plain and -race; the shim shares the plain one, save for its cgo.
export CGO_ENABLED := 0
export GOFLAGS := -trimpath -buildvcs=false

VERSION     ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
KUBERNETES  := v1.37.2
SERVERS     ?= 3
AGENTS      ?= 2
E2E_TIMEOUT ?= 40m
FUZZTIME    ?= 20s
HOURS       ?= 50
BENCH       ?=
TORTURE     ?= 10m
MACHINES    ?= 1
ARCHES      ?= amd64 arm64
KILLS       ?= 50
FOCUS       ?=
LIST        ?=

SHIM       := agent/shim/binary/holt-shim
SHIM_TAGS  := seccomp,netgo,osusergo
SHIM_ENV   := CGO_ENABLED=1
KUBECONFIG := bin/kubeconfig
KUBECTL    := bin/kubectl --kubeconfig $(KUBECONFIG)

# What the shim needs to build: a C compiler, a static libc and libseccomp.
BUILD_PACKAGES := gcc libc6-dev libseccomp-dev pkg-config
# What the tests look at the machine with. Holt itself executes none of it.
TEST_PACKAGES  := iproute2 nftables iptables procps e2fsprogs dbus-daemon curl

# What the images of Kubernetes' own tests are made of, beside what these bring along.
SUITE_PACKAGES := busybox-static bash curl bind9-dnsutils iproute2 netcat-openbsd util-linux mount procps wget
# Where those tests are once they are built: not below bin, because make clean would cost ten minutes.
SUITE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/holt/conformance-$(KUBERNETES)

.PHONY: help build shim images kubectl helm operator peers run down test lint unit e2e bench bench-peers figures torture fuzz clean vagrant-validate \
	simulate simulate-bugs simulate-short build-packages test-packages suite conformance conformance-quick vm

help:
	@echo 'build             bin/holt, with the shim inside'
	@echo 'dist              bin/dist: an archive, a .deb and an .rpm for each of ARCHES ($(ARCHES))'
	@echo 'images            bin/images/*.tar, the images that the example and the tests run'
	@echo 'kubectl           bin/kubectl $(KUBERNETES)'
	@echo 'helm              bin/helm, for the tests'
	@echo 'operator          bin/operator, a controller-runtime operator for the tests'
	@echo 'released          bin/holt-COMMIT for each release that the tests upgrade from: $(RELEASED)'
	@echo 'run               start a cluster here ($(SERVERS) servers, $(AGENTS) agents) and apply examples/'
	@echo 'down              stop it and remove all that it left'
	@echo 'test              lint, unit, e2e and a short chaos run'
	@echo 'lint              gofmt, go vet, staticcheck'
	@echo 'unit              the tests of all packages, under the race detector'
	@echo 'e2e               clusters of several hosts on this machine'
	@echo 'vm                Holt in a virtual machine with systemd and cgroup v2; MACHINES=3 for a cluster'
	@echo 'vm-install        each way to install, upgrade and remove Holt, in a virtual machine'
	@echo 'vm-upgrade        three virtual machines go from release $(OLDEST) to this build, under load'
	@echo 'bench             a table of the figures that matter'
	@echo 'bench-peers       the same work for Holt and for kube-apiserver $(KUBERNETES) with etcd; BENCH=-quick is a short one'
	@echo 'figures           write the results of the benchmarks and of conformance into the README and docs/'
	@echo 'torture           checks what clients see under faults, for TORTURE ($(TORTURE)) and KILLS ($(KILLS)) kills of all servers'
	@echo 'chaos             PostgreSQL, a site and Jobs under faults of all kinds, for FOR=10m; SEED=N repeats a schedule'
	@echo "conformance       Kubernetes' own tests that match FOCUS='regexp' or that the file LIST names; the first build is long"
	@echo "conformance-gateway  the Gateway API's tests; FOCUS='regexp' selects some, CHANNEL=experimental adds retries"
	@echo 'fuzz              each fuzz test for FUZZTIME ($(FUZZTIME))'
	@echo 'simulate          clusters in virtual time for HOURS ($(HOURS)) of it, or for FOR=10m, from SEED on'
	@echo 'simulate-bugs     the same with each bug of internal/testkit/seededbugs, which it has to find'
	@echo 'vagrant-validate  check the Vagrantfile, where Vagrant is installed'
	@echo 'clean             remove what was built'

# $(call install,PACKAGES): asks apt only for what is missing, so that a machine without a network can build again.
define install
	@command -v dpkg-query >/dev/null || exit 0; \
	missing=; \
	for package in $(1); do \
		[ "$$(dpkg-query -W -f='$${db:Status-Status}' $$package 2>/dev/null)" = installed ] || missing="$$missing $$package"; \
	done; \
	[ -n "$$missing" ] || exit 0; \
	echo "installing$$missing"; \
	export DEBIAN_FRONTEND=noninteractive; \
	if ! { apt-get update -qq || true; apt-get install -y -qq --no-install-recommends $$missing; } </dev/null; then \
		echo "make: could not install$$missing; install them as root (on another distribution: their equivalents) and run make again" >&2; \
		exit 1; \
	fi
endef

build-packages:
	$(call install,$(BUILD_PACKAGES))

test-packages:
	$(call install,$(BUILD_PACKAGES) $(TEST_PACKAGES))

# go build leaves a file alone that is up to date, so these targets have no prerequisites to keep true by hand.
build: shim
	go build -ldflags '-s -w -X github.com/holt-project/holt/cli.version=$(VERSION)' -o bin/holt .

# The shim is what joins namespaces before Go's runtime starts, hence C; static, so that it runs on any host.
# holt embeds it: build, vet and test every package only after it is there.
shim: build-packages
	$(SHIM_ENV) go build -tags '$(SHIM_TAGS)' -ldflags '-s -w -extldflags -static' -o $(SHIM) ./agent/shim

images:
	go run ./examples/images -o bin/images

# A build of the libraries does not know its version; Kubernetes' own release builds set it in the same way.
KUBERNETES_VERSION = $(foreach pair,gitVersion=$(KUBERNETES) gitMajor=$(word 1,$(NUMBERS)) gitMinor=$(word 2,$(NUMBERS)), \
	-X k8s.io/component-base/version.$(pair))
NUMBERS = $(subst ., ,$(KUBERNETES:v%=%))

kubectl:
	cd packaging/kubectl && go build -ldflags '-s -w$(KUBERNETES_VERSION)' -o $(CURDIR)/bin/kubectl .

CROSS_amd64 := gcc-x86-64-linux-gnu libc6-dev-amd64-cross
CROSS_arm64 := gcc-aarch64-linux-gnu libc6-dev-arm64-cross

.PHONY: dist vm-packages vm-install vm-upgrade
dist: build-packages
	$(call install,zstd $(foreach arch,$(filter-out $(shell go env GOHOSTARCH),$(ARCHES)),$(CROSS_$(arch))))
	VERSION='$(VERSION)' SHIM_TAGS='$(SHIM_TAGS)' KUBECTL_LDFLAGS='-s -w$(KUBERNETES_VERSION)' packaging/dist.sh $(ARCHES)

helm:
	cd e2e/programs/helm && go build -ldflags '-s -w' -o $(CURDIR)/bin/helm helm.sh/helm/v4/cmd/helm

operator:
	cd e2e/programs/operator && go build -ldflags '-s -w' -o $(CURDIR)/bin/operator .

# The releases that the upgrade tests start from, each built from the repository's history by its own Makefile.
RELEASED := v0.1.0 v0.2.0
COMMIT_v0.1.0 := c7fcd8f
COMMIT_v0.2.0 := 5369ff2
OLDEST   := $(firstword $(RELEASED))

.PHONY: released
released: $(RELEASED:%=bin/holt-%)

$(RELEASED:%=bin/holt-%): bin/holt-%:
	@git cat-file -e '$(COMMIT_$*)^{commit}' 2>/dev/null || { \
		echo 'make: the upgrade tests need release $*, which this checkout lacks; use a full clone, or run: git fetch --unshallow' >&2; \
		exit 1; }
	source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; \
	git archive $(COMMIT_$*) | tar -x -C "$$source"; \
	$(MAKE) -C "$$source" build VERSION=$*; \
	install -D "$$source/bin/holt" $@.new; \
	mv $@.new $@

# What Holt is measured against. The first build takes minutes and no other target needs it.
peers:
	cd e2e/programs/peers && go build -ldflags '-s -w$(KUBERNETES_VERSION)' -o $(CURDIR)/bin/peers/ ./apiserver ./etcd ./scheduler ./controllermanager

run: build images kubectl
	@if ! bin/holt hosts >/dev/null 2>&1; then \
		rm -f $(KUBECONFIG); \
		bin/holt up --servers $(SERVERS) --agents $(AGENTS) --images bin/images --kubeconfig $(KUBECONFIG); \
	elif $(KUBECTL) --request-timeout=20s get nodes >/dev/null 2>&1; then \
		echo 'The local cluster already runs, with the binary that it was started with (make down stops it).'; \
	else \
		echo 'make: there is a local cluster, but it does not answer; make down removes it, then make run again' >&2; \
		exit 1; \
	fi
	$(KUBECTL) apply -f examples/
	$(KUBECTL) rollout status deployment/whoami --timeout=180s
	@address=$$($(KUBECTL) get nodes -o jsonpath='{.items[0].status.addresses[?(@.type=="InternalIP")].address}'); \
	printf '%s\n' '' 'whoami is up. Try:' \
		'  export KUBECONFIG=$(CURDIR)/$(KUBECONFIG) PATH=$(CURDIR)/bin:$$PATH' \
		'  kubectl get pods -o wide' \
		"  curl http://$$address:30080/                   # again: another pod answers" \
		'  kubectl scale deployment whoami --replicas=5' \
		'  kubectl set image deployment/whoami whoami=holt.local/whoami:2' \
		'  kubectl rollout undo deployment/whoami' \
		'  holt hosts                                      # who leads?' \
		'  holt host kill server-1                         # a power cut; then: holt host start server-1' \
		'  kubectl get nodes                               # another server answers' \
		'  make down                                       # leaves nothing behind'

down:
	@[ -x bin/holt ] || $(MAKE) build
	bin/holt down
	rm -f $(KUBECONFIG)

test: test-packages lint unit simulate-short e2e chaos-short conformance-quick

# libcontainer does not compile without cgo, and everything else is built without it: each is read as it is built.
PURE = $$(go list ./... | grep -vE '/agent/shim(/|$$)')

lint: shim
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
unit: shim test-packages
	CGO_ENABLED=1 go test -race -tags seccomp -timeout 15m $$(go list ./... | grep -v '^github.com/holt-project/holt/e2e')
	go test -tags failpoints -run Killed ./agent/pods ./agent/image
	go -C packaging/tools test .

# -count=1: the binary under test is not among the inputs that go's test cache knows of.
e2e: build released images kubectl helm operator test-packages
	go test -count=1 -timeout $(E2E_TIMEOUT) ./e2e/...

vm-packages: test-packages
	$(call install,qemu-system-x86 mmdebstrap openssh-client)

vm: build images kubectl vm-packages
	$(if $(filter 3,$(MACHINES)),$(MAKE) dist ARCHES=amd64)
	e2e/vm/run.sh $(MACHINES)
	$(if $(filter 1,$(MACHINES)),$(MAKE) vm-install)

vm-install: images kubectl vm-packages
	$(MAKE) dist ARCHES=amd64
	e2e/vm/goinstall.sh
	e2e/vm/run.sh install

vm-upgrade: released images kubectl vm-packages
	$(MAKE) dist ARCHES=amd64
	e2e/vm/run.sh upgrade

# runc is what pods are compared with.
bench: build released images kubectl
	$(call install,runc)
	go run ./e2e/bench
	go run ./e2e/bench -runs 9 -against bin/holt-$(lastword $(RELEASED))
	go run ./e2e/bench/footprint bin/holt-$(OLDEST)
	$(call install,haproxy nftables)
	go run ./e2e/bench/proxy
	$(call install,haproxy nginx nghttp2-client)
	go run ./e2e/bench/web
	$(MAKE) bench-dns

.PHONY: coredns bench-dns
coredns:
	nice -n 5 go -C e2e/programs/coredns build -ldflags '-s -w' -o $(CURDIR)/bin/coredns ./kubernetes

bench-dns: build images kubectl coredns
	$(call install,dnsperf)
	go run ./e2e/bench/dns

bench-peers: build peers
	go run ./e2e/bench/peers $(BENCH)

# Measures nothing: the results are in bin/figures.
figures:
	go run ./e2e/bench/publish

# SEED=N repeats a schedule of faults.
TORTURE_FLAGS = $(if $(SEED),-seed $(SEED))

torture: build images kubectl test-packages
	go run ./e2e/torture $(TORTURE_FLAGS) -for $(TORTURE)
	go run ./e2e/torture $(TORTURE_FLAGS) -rounds $(KILLS)

# Debian creates and starts a database when PostgreSQL is installed, unless a file in this folder forbids it.
NO_DATABASE := /etc/postgresql-common/createcluster.d/holt.conf

.PHONY: chaos chaos-short postgresql postgresql-packages
postgresql:
	@! compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || exit 0; \
	trap 'rm -f $(NO_DATABASE)' EXIT; \
	mkdir -p $(dir $(NO_DATABASE)); \
	echo 'create_main_cluster = false' >$(NO_DATABASE); \
	$(MAKE) postgresql-packages

postgresql-packages:
	$(call install,postgresql)

# ONLY='cut,power cut' selects kinds of faults.
chaos: build images kubectl test-packages postgresql
	go run ./e2e/chaos $(if $(FOR),-for $(FOR)) $(if $(SEED),-seed $(SEED)) $(if $(ONLY),-only '$(ONLY)')

chaos-short:
	$(MAKE) chaos FOR=1m SEED=7 ONLY=

# Kubernetes' own tests, the programs of their images and the files that these serve. Kept until it is deleted by hand.
suite:
	$(call install,$(SUITE_PACKAGES))
	@[ -x $(SUITE)/coredns ] || nice -n 5 go -C e2e/programs/coredns build -ldflags '-s -w' -o $(SUITE)/coredns .
	@[ -x $(SUITE)/ginkgo ] || nice -n 5 go -C e2e/conformance/kubernetes/suite build -ldflags '-s -w' -o $(SUITE)/ginkgo github.com/onsi/ginkgo/v2/ginkgo
	@[ ! -x $(SUITE)/e2e.test ] || exit 0; \
	mkdir -p $(SUITE)/sources; \
	cd e2e/conformance/kubernetes/suite; \
	images=k8s.io/kubernetes/test/images; \
	nice -n 5 go build -ldflags '-s -w$(KUBERNETES_VERSION)' -o $(SUITE)/ $$images/agnhost $$images/nonewprivs $$images/regression-issue-74839; \
	(cd "$$(go list -m -f '{{.Dir}}' k8s.io/kubernetes)/test/images" && cp --parents {kitten,nautilus}/html/* agnhost/porter/localhost.* $(SUITE)/sources); \
	nice -n 5 go test -c -vet=off -ldflags '-s -w$(KUBERNETES_VERSION)' -o $(SUITE)/e2e.test k8s.io/kubernetes/test/e2e

# The programs of the suite's tests of other API servers. make test does not build them.
.PHONY: suite-aggregator
suite-aggregator:
	@[ -x $(SUITE)/etcd ] || nice -n 5 go -C e2e/programs/peers build -ldflags '-s -w' -o $(SUITE)/etcd ./etcd
	@[ -x $(SUITE)/sample-apiserver ] || nice -n 5 go -C e2e/conformance/kubernetes/suite build -ldflags '-s -w$(KUBERNETES_VERSION)' \
		-o $(SUITE)/sample-apiserver k8s.io/sample-apiserver

conformance: build images kubectl test-packages suite $(if $(filter e2e/conformance/kubernetes/run/quick.txt,$(LIST)),,suite-aggregator)
	go run ./e2e/conformance/kubernetes/run -suite $(SUITE) $(if $(FOCUS),-focus '$(FOCUS)') $(if $(LIST),-list $(LIST)) $(if $(PARALLEL),-parallel $(PARALLEL)) \
		$(if $(filter e2e/conformance/kubernetes/run/services.txt,$(LIST)),-like-cloud)

# A few quick ones, on a machine that has built the suite for make conformance.
conformance-quick:
	@if [ -x $(SUITE)/e2e.test ]; then $(MAKE) conformance FOCUS= LIST=e2e/conformance/kubernetes/run/quick.txt; fi

# CHANNEL applies the official definitions of that channel over the built-in ones.
.PHONY: conformance-gateway
conformance-gateway: build images kubectl test-packages
	go -C e2e/conformance/gateway/suite test -c -vet=off -ldflags '-s -w' -o $(CURDIR)/bin/gateway/conformance.test .
	go -C e2e/conformance/gateway/suite build -ldflags '-s -w' -o $(CURDIR)/bin/gateway/ tool
	go run ./e2e/conformance/gateway/run -version '$(VERSION)' -focus '$(FOCUS)' \
		$(if $(CHANNEL),-definitions "$$(go list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)/config/crd/$(CHANNEL)")

# go fuzzes one test at a time.
fuzz: shim
	@for file in $$(grep -rlE --include='*_test.go' '^func Fuzz' .); do \
		for name in $$(sed -nE 's/^func (Fuzz[A-Za-z0-9_]+).*/\1/p' $$file); do \
			$(SHIM_ENV) go test -tags '$(SHIM_TAGS)' -run '^$$' -fuzz "^$$name$$" -fuzztime $(FUZZTIME) $$(dirname $$file); \
		done; \
	done

# Prints simulated hours, operations, faults by kind, and violations with their schedule.
simulate:
	go test ./server/consensus/simulate -count=1 -v -timeout 0 -run '^TestSimulate$$' -args -simulate.hours=$(HOURS) \
		$(if $(FOR),-simulate.for=$(FOR)) $(if $(SEED),-simulate.seed=$(SEED))

simulate-bugs:
	go test -tags seededbugs ./server/consensus/simulate -count=1 -v -timeout 0 -run '^TestSeededBugs' \
		$(if $(BUGS),-args -simulate.bugs=$(BUGS))
	go test -tags seededbugs ./server/controllers/nodelifecycle -count=1 -v -run '^TestSeededBugs$$'

# A handful that are found within seconds; the plain build's short run is among the unit tests.
simulate-short:
	$(MAKE) simulate-bugs BUGS=skipped-precondition,map-order,lost-event,stale-read,vote-not-persisted,snapshot-not-synced

vagrant-validate:
	@if ! command -v vagrant >/dev/null; then \
		echo 'vagrant is not installed here (Debian: apt-get install vagrant vagrant-libvirt); nothing checked'; \
	elif vagrant plugin list --local 2>/dev/null | grep -q libvirt || command -v VBoxManage >/dev/null; then \
		vagrant validate; \
	else \
		vagrant validate --ignore-provider; \
	fi

clean:
	rm -rf bin $(SHIM)
