# Benchmarks, and the figures in the pages.

BENCH       ?=

# What Holt is measured against. The first build takes minutes and no other target needs it.
peers:
	cd e2e/programs/peers && go build -ldflags '-s -w$(KUBERNETES_VERSION)' -o $(CURDIR)/bin/peers/ ./apiserver ./etcd ./scheduler ./controllermanager

# runc is what pods are compared with.
bench: build released images kubectl ## pods, failover, footprint, the proxy, sites and DNS
	$(call install,runc)
	go run ./e2e/bench
	go run ./e2e/bench -runs 9 -against bin/holt-$(lastword $(RELEASED))
	go run ./e2e/bench/footprint bin/holt-$(OLDEST)
	$(call install,haproxy nftables)
	go run ./e2e/bench/proxy
	$(call install,haproxy nginx nghttp2-client)
	go run ./e2e/bench/web
	$(MAKE) bench-dns

coredns:
	nice -n 5 go -C e2e/programs/coredns build -ldflags '-s -w' -o $(CURDIR)/bin/coredns ./kubernetes

bench-dns: build images kubectl coredns
	$(call install,dnsperf)
	go run ./e2e/bench/dns

bench-peers: build peers ## the same work for Holt and for kube-apiserver with etcd
	go run ./e2e/bench/peers $(BENCH)

# Measures nothing: the results are in bin/figures.
figures: ## write the results of benchmarks and conformance into the pages
	go run ./e2e/bench/publish
