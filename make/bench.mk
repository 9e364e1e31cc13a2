# Benchmarks, and the figures in the pages.

# Each name is a table of docs/reference/benchmarks.md. peers-single is measured by e2e/bench/peers with the argument single.
TABLES ?= cluster clients cluster-idle cluster-sleep cluster-surge cluster-volumes cluster-sized volume-backups volume-undo cluster-push cluster-kubernetes peers-single peers-triple proxy web dns images peers-custom peers-hollow peers-rollout console
BENCH  ?=

# What Holt is measured against. The first build takes minutes and no other target needs it.
peers:
	cd e2e/programs/peers && go build -ldflags '-s -w$(KUBERNETES_VERSION)' -o $(CURDIR)/bin/peers/ \
		./apiserver ./etcd ./scheduler ./controllermanager

# The programs of a Kubernetes node. The pause of its pods is built from Kubernetes' own source, as its image is.
peers-node: peers
	cd e2e/programs/peers && go build -ldflags '-s -w$(KUBERNETES_VERSION)' -o $(CURDIR)/bin/peers/ ./kubelet
	$(CC) -Os -static -s -o bin/peers/pause $$(go -C e2e/programs/peers list -m -f '{{.Dir}}' k8s.io/kubernetes)/build/pause/linux/pause.c

coredns:
	nice -n 5 go -C e2e/programs/coredns build -ldflags '-s -w' -o $(CURDIR)/bin/coredns ./kubernetes

# Debian's runc and containerd would replace Docker's, so they are installed only if the programs are missing.
PEERS_cluster = $(if $(shell command -v runc),,runc)
PEERS_images  = $(if $(shell command -v ctr),,containerd)
PEERS_proxy   = haproxy nftables
PEERS_web     = haproxy nginx nghttp2-client
PEERS_dns     = dnsperf

PEERS_cluster-sized  = fio e2fsprogs
PEERS_volume-backups = e2fsprogs xfsprogs

PEERS_cluster-kubernetes = $(PEERS_cluster) $(PEERS_images) containernetworking-plugins

# Everything is built first, so that no compiler runs between the measurements.
bench-programs: build images kubectl $(if $(filter peers-%,$(TABLES)),peers) $(if $(filter dns,$(TABLES)),coredns) \
		$(if $(filter cluster-volumes,$(TABLES)),suite-storage) $(if $(filter cluster-sized cluster-sleep,$(TABLES)),postgresql) \
		$(if $(filter cluster-kubernetes,$(TABLES)),peers-node) $(if $(filter console,$(TABLES)),browser) \
		$(if $(filter volume-%,$(TABLES)),restic) $(if $(filter cluster-idle,$(TABLES)),bin/holt-v0.4.0)
	$(call install,$(sort $(foreach table,$(TABLES),$(PEERS_$(table)))))
	go build -ldflags '-s -w' -o bin/bench/ ./e2e/bench/...

# dd drops the programs from the page cache. How a file got there decides how much of it counts as resident memory.
bench: export HOLT_SUITE = $(SUITE)
bench: bench-programs ## measure all tables but that of bench-scale, or those of TABLES='cluster dns'
	@trap 'exit 130' INT; shopt -s nullglob; failed=; \
	for table in $(TABLES); do \
		sync; \
		for program in bin/holt bin/holt-v* bin/peers/*; do dd if=$$program iflag=nocache count=0 status=none; done; \
		IFS=- read -r program argument <<<$$table; \
		SECONDS=0; \
		bin/bench/$$program $(BENCH) $$argument || failed="$$failed $$table"; \
		printf '%s took %d s\n\n' $$table $$SECONDS; \
	done; \
	[ -z "$$failed" ] || { echo "make: some benchmarks failed; repeat them with: make bench TABLES='$${failed# }'" >&2; exit 1; }

budgets: ## fail if the size of the binary, or the memory or CPU of an idle cluster, exceeds its budget
	$(MAKE) bench TABLES=cluster-idle BENCH='-rounds 5'

bench-scale: ## measure one server with 3,000 simulated agents and 90,000 pods; 11 minutes
	$(MAKE) bench TABLES=peers-scale BENCH='-rounds 1 $(BENCH)'

# Measures nothing: the results are in bin/figures.
figures: ## write the results of benchmarks and conformance into the pages
	go run ./e2e/bench/publish
