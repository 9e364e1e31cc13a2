# The conformance suites of Kubernetes and of the Gateway API, and the comparison with kube-apiserver.

FOCUS       ?=
LIST        ?=
# What the images of Kubernetes' own tests are made of, beside what these bring along.
SUITE_PACKAGES := busybox-static bash curl bind9-dnsutils iproute2 netcat-openbsd util-linux mount procps stress wget
# Where those tests are once they are built: not below bin, because make clean would cost ten minutes.
SUITE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/holt/conformance-$(KUBERNETES)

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

# The programs of the suite's tests of other API servers. CI does not build them.
suite-aggregator:
	@[ -x $(SUITE)/etcd ] || nice -n 5 go -C e2e/programs/peers build -ldflags '-s -w' -o $(SUITE)/etcd ./etcd
	@[ -x $(SUITE)/sample-apiserver ] || nice -n 5 go -C e2e/conformance/kubernetes/suite build -ldflags '-s -w$(KUBERNETES_VERSION)' \
		-o $(SUITE)/sample-apiserver k8s.io/sample-apiserver

# The programs of the suite's tests of storage and devices. The real side containers take minutes, and are built once.
suite-storage: csi
	$(call install,xfsprogs)
	install -C -D bin/csi $(SUITE)/csi
	go -C e2e/conformance/kubernetes/suite build -ldflags '-s -w' -o $(SUITE)/ ./hostpathplugin k8s.io/kubernetes/test/images/sample-device-plugin
	@[ ! -d $(SUITE)/snapshot-crds ] || exit 0; \
	cd e2e/programs/sidecars; \
	nice -n 5 go build -ldflags '-s -w' -o $(SUITE)/ tool; \
	client=$$(go list -m -f '{{.Dir}}' github.com/kubernetes-csi/external-snapshotter/client/v8); \
	install -D -m 644 -t $(SUITE)/snapshot-crds "$$client"/config/crd/snapshot.*.yaml

conformance: build images kubectl test-packages suite $(if $(filter e2e/conformance/kubernetes/run/quick.txt,$(LIST)),,suite-aggregator) ## Kubernetes' tests that match FOCUS='regexp' or that the file LIST names
	go run ./e2e/conformance/kubernetes/run -suite $(SUITE) $(if $(FOCUS),-focus '$(FOCUS)') $(if $(LIST),-list $(LIST)) $(if $(PARALLEL),-parallel $(PARALLEL)) \
		$(if $(filter e2e/conformance/kubernetes/run/services.txt,$(LIST)),-like-cloud)

# The program that the tests of autoscaling scale.
suite-autoscaling:
	go -C e2e/conformance/kubernetes/suite build -ldflags '-s -w' -o $(SUITE)/ \
		k8s.io/kubernetes/test/images/resource-consumer k8s.io/kubernetes/test/images/resource-consumer/consume-cpu

LISTS := e2e/conformance/kubernetes/run
REST  ?= $(basename $(notdir $(wildcard $(LISTS)/rest/*.txt)))
# The clusters of the lists that need a special one, and how many of their tests run at once.
REST_FLAGS_autoscaling-heavy := -autoscaling -parallel 1
REST_FLAGS_autoscaling-slow  := -autoscaling -parallel 4
REST_FLAGS_autoscaling-up    := -autoscaling -parallel 2
REST_FLAGS_dual-stack        := -ip-family dual
REST_FLAGS_local-volumes     := -storage
REST_FLAGS_network-policies  := -parallel 4
REST_FLAGS_volumes           := -storage
REST_FLAGS_waiting           := -parallel 10

conformance-rest: build images kubectl test-packages suite suite-aggregator suite-autoscaling suite-storage ## Kubernetes' tests outside all other lists; REST='resize node' selects
	$(call install,crun iperf)
	@failed=; $(foreach list,$(REST),go run ./$(LISTS) -suite $(SUITE) -covered-by $(LISTS) -isolated -servers 1 -parallel 8 \
		$(REST_FLAGS_$(list)) -list $(LISTS)/rest/$(list).txt -out bin/conformance-$(list) || failed="$$failed $(list)";) \
	[ -z "$$failed" ] || { echo "make: tests failed; repeat them with: make conformance-rest REST='$${failed# }'" >&2; exit 1; }

STORAGE ?= local external mock dra

conformance-storage: build images kubectl test-packages suite csi-sanity ## Kubernetes' tests of volumes and devices: the lists of STORAGE='local external mock dra'
	@failed=; for list in $(STORAGE); do \
		go run ./e2e/conformance/kubernetes/run -suite $(SUITE) -storage -servers 1 -parallel $(or $(PARALLEL),8) \
			-list e2e/conformance/kubernetes/run/$$list.txt -out bin/conformance-$$list || failed="$$failed $$list"; \
	done; \
	[ -z "$$failed" ] || { echo "make: tests failed; repeat them with: make conformance-storage STORAGE='$${failed# }'" >&2; exit 1; }

csi-sanity: suite-storage ## csi-sanity against the CSI test driver; needs root
	unshare --mount e2e/programs/csi/sanity.sh bin/csi $(SUITE)/csi-sanity

# A few quick ones for CI, on a machine that has built the suite for make conformance.
conformance-quick:
	@if [ -x $(SUITE)/e2e.test ]; then $(MAKE) conformance FOCUS= LIST=e2e/conformance/kubernetes/run/quick.txt; \
	else echo 'Skipped the quick conformance tests: make suite builds them once, in about ten minutes.'; fi

# CHANNEL applies the official definitions of that channel over the built-in ones.
conformance-gateway: build images kubectl test-packages ## the Gateway API's tests; FOCUS='regexp' selects, CHANNEL=experimental adds retries
	go -C e2e/conformance/gateway/suite test -c -vet=off -ldflags '-s -w' -o $(CURDIR)/bin/gateway/conformance.test .
	go -C e2e/conformance/gateway/suite build -ldflags '-s -w' -o $(CURDIR)/bin/gateway/ tool
	go run ./e2e/conformance/gateway/run -version '$(VERSION)' -focus '$(FOCUS)' \
		$(if $(CHANNEL),-definitions "$$(go list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)/config/crd/$(CHANNEL)")

COMPARE ?=

compare: build peers ## the API's answers against those of kube-apiserver; COMPARE="-kinds Pod -seed 2" selects
	go run ./e2e/compare $(COMPARE)

e2e-volume-backups: build images kubectl restic minio test-packages ## the page on backing up CSI and NFS volumes, with restic and MinIO
	$(call install,restic busybox-static)
	HOLT_MINIO=$(CURDIR)/bin/minio $(E2E) -v -run '^TestResticJobsPage$$' ./e2e
