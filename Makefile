# Holt's build. GNU make on Debian, as root; everything else that is needed is installed by the targets that
# need it: C tools from the distribution (only when missing), Go modules by go itself, npm's packages for
# the console's tests, and MinIO from conda-forge for the tests of backups. Nothing else is fetched.
#
#   make run     a cluster of 3 servers and 2 agents on this machine, with the example on it
#   make test    the quick tests, and a smoke test on a real cluster
#   make check   lint and the quick tests, without root
#   .ci/run      make test, and then all other checks except the gates
#   make gates   when each of the long tests last passed, and which ones your changes affect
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
# Every program is linked with -s -w, so the compiler need not write debug data. The compiler and the linker are also much faster
# if they collect garbage only near a memory limit, and if each of the many that run at once leaves cores to the others.
# -toolexec keeps these settings away from the tests.
TOOL_ENV := GOGC=off GOMEMLIMIT=1500MiB GOMAXPROCS=$(shell echo $$((($$(nproc) + 1) / 2)))
export GOFLAGS := -trimpath -buildvcs=false -gcflags=all=-dwarf=false '-toolexec=env $(TOOL_ENV)'

# Between releases, a checkout adds the number of its commits and its hash to the name. An archive has only the name.
RELEASE     := $(shell sed -n 's/^const release = "\(.*\)"$$/\1/p' cli/version.go)
# A line that a gate has just recorded does not count as a change, so all parts of the gate test the same binary.
DIRTY        = $(shell git diff --quiet HEAD -- . ':!e2e/gates/passed.txt' || echo -dirty)
COMMIT      := $(if $(wildcard .git),-$(shell git rev-list --count HEAD)-g$(shell git rev-parse --short HEAD)$(DIRTY))
VERSION     ?= $(RELEASE)$(if $(filter %-dev,$(RELEASE)),$(COMMIT))
KUBERNETES  := v1.37.2
SERVERS     ?= 3
AGENTS      ?= 2
ARCHES      ?= amd64 arm64
ALL_CLIENTS := darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
# A caller who sets ARCHES gets only the packages for Linux.
CLIENTS     ?= $(if $(filter file,$(origin ARCHES)),$(ALL_CLIENTS))

SHIM       := agent/shim/binary/holt-shim
SHIM_TAGS  := seccomp,netgo,osusergo
SHIM_ENV   := CGO_ENABLED=1
KUBECONFIG := bin/kubeconfig
KUBECTL    := bin/kubectl --kubeconfig $(KUBECONFIG)

# What the shim needs to build: a C compiler, a static libc and libseccomp.
BUILD_PACKAGES := gcc libc6-dev libseccomp-dev pkg-config
# What the tests look at the machine with. Holt itself executes none of it.
TEST_PACKAGES  := iproute2 nftables iptables procps e2fsprogs xfsprogs dbus-daemon curl minisign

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
	if ! { apt-get update -qq || true; apt-get install -y -qq -o DPkg::Lock::Timeout=300 --no-install-recommends $$missing; } </dev/null; then \
		echo "make: could not install$$missing; install them as root (on another distribution: their equivalents) and run make again" >&2; \
		exit 1; \
	fi
endef

# $(call unpack,PACKAGES,DIRECTORY): extracts Debian's packages without installing them, which would start their daemons.
define unpack
	@echo "unpacking $(1) into $(2)"; \
	work=$$(mktemp -d); trap 'rm -r "$$work"' EXIT; \
	download() { (cd "$$work" && apt-get -qq -o APT::Sandbox::User="$$(id -un)" download $(1)); }; \
	download || { apt-get update -qq; download; }; \
	for package in "$$work"/*.deb; do dpkg-deb --extract "$$package" "$$work/root"; done; \
	mkdir -p $(dir $(2)); rm -rf $(2); mv "$$work/root" $(2)
endef

build-packages:
	$(call install,$(BUILD_PACKAGES))

test-packages:
	$(call install,$(BUILD_PACKAGES) $(TEST_PACKAGES))

build: shim ## bin/holt, with the shim inside
	go build -ldflags '-s -w -X github.com/holt-project/holt/cli.version=$(VERSION)' -o bin/holt .

# The shim is what joins namespaces before Go's runtime starts, hence C; static, so that it runs on any host.
# holt embeds it.
shim: build-packages
	$(SHIM_ENV) go build -tags '$(SHIM_TAGS)' -ldflags '-s -w -extldflags -static' -o $(SHIM) ./agent/shim

images: ## bin/images: the images that the example and the tests run
	go run ./examples/images -o bin/images

# A build of the libraries does not know its version; Kubernetes' own release builds set it in the same way.
KUBERNETES_VERSION = $(foreach pair,gitVersion=$(KUBERNETES) gitMajor=$(word 1,$(NUMBERS)) gitMinor=$(word 2,$(NUMBERS)), \
	-X k8s.io/component-base/version.$(pair))
NUMBERS = $(subst ., ,$(KUBERNETES:v%=%))

kubectl: ## bin/kubectl
	cd packaging/kubectl && go build -ldflags '-s -w$(KUBERNETES_VERSION)' -o $(CURDIR)/bin/kubectl .

restic: ## bin/restic, with which bin/holt backs up volumes
	go -C packaging/restic build -ldflags '-s -w' -o $(CURDIR)/bin/restic tool

CROSS_amd64 := gcc-x86-64-linux-gnu libc6-dev-amd64-cross
CROSS_arm64 := gcc-aarch64-linux-gnu libc6-dev-arm64-cross

dist: build-packages ## bin/dist: packages for ARCHES="amd64 arm64", and CLIENTS for macOS and Windows; MINISIGN_KEY=FILE signs them
	$(call install,zstd $(if $(MINISIGN_KEY),minisign) $(foreach arch,$(filter-out $(shell go env GOHOSTARCH),$(ARCHES)),$(CROSS_$(arch))))
	VERSION='$(VERSION)' SHIM_TAGS='$(SHIM_TAGS)' KUBECTL_LDFLAGS='-s -w$(KUBERNETES_VERSION)' packaging/dist.sh $(ARCHES) $(CLIENTS)

run: build images kubectl restic ## start a local cluster of SERVERS=3 and AGENTS=2, and apply examples/
	@if ! bin/holt hosts >/dev/null 2>&1; then \
		rm -f $(KUBECONFIG); \
		bin/holt up --servers $(SERVERS) --agents $(AGENTS) --images bin/images --kubeconfig $(KUBECONFIG); \
	elif $(KUBECTL) --request-timeout=20s get nodes >/dev/null 2>&1; then \
		echo 'The local cluster already runs, with the binary that it was started with (make down stops it).'; \
	else \
		echo 'make: there is a local cluster, but it does not answer; make down removes it, then make run again' >&2; \
		exit 1; \
	fi
	bin/holt push --kubeconfig $(KUBECONFIG) bin/images/whoami.tar
	$(KUBECTL) apply -f examples/
	$(KUBECTL) rollout status deployment/whoami --timeout=180s
	@address=$$($(KUBECTL) get nodes -o jsonpath='{.items[0].status.addresses[?(@.type=="InternalIP")].address}'); \
	printf '%s\n' '' 'whoami is up. Try:' \
		'  export KUBECONFIG=$(CURDIR)/$(KUBECONFIG) PATH=$(CURDIR)/bin:$$PATH' \
		'  kubectl get pods -o wide' \
		"  curl http://$$address:30080/                   # again: another pod answers" \
		'  kubectl scale deployment whoami --replicas=5' \
		'  holt push bin/images/whoami-2.tar' \
		'  kubectl set image deployment/whoami whoami=holt.local/default/whoami:2' \
		'  kubectl rollout undo deployment/whoami' \
		'  holt hosts                                      # who leads?' \
		'  holt host kill server-1                         # a power cut; then: holt host start server-1' \
		'  kubectl get nodes                               # another server answers' \
		'  make down                                       # leaves nothing behind' \
		'' 'Open the console in a browser:' \
		'  bin/holt console --kubeconfig $(KUBECONFIG)'

down: ## stop the local cluster and remove all that it left
	@[ -x bin/holt ] || $(MAKE) build
	bin/holt down
	rm -f $(KUBECONFIG)

test: quick smoke ## the quick tests of every package, and a smoke test on a real cluster; needs root

include make/unit.mk make/console.mk make/e2e.mk make/vm.mk make/conformance.mk make/gates.mk make/bench.mk

clean: ## remove what was built
	rm -rf bin $(SHIM) console/node_modules

# A target is listed if its line ends with a ## comment. The first line of each included file is its heading.
help: ## this list
	@awk 'FNR == 1 && NR > 1 { print "\n" substr($$0, 3) } \
		/^[a-z][a-z0-9-]*:.* ## / { name = $$1; sub(/:.*/, "", name); sub(/.* ## /, ""); printf "  %-20s %s\n", name, $$0 }' $(MAKEFILE_LIST)

# go decides what is up to date. So every target runs each time, except for the files in bin/.
.PHONY: $(shell sed -nE 's/^([a-z][a-z0-9-]*):([^=].*)?$$/\1/p' $(MAKEFILE_LIST))
