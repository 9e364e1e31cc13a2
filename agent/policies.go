package agent

import (
	"context"
	"errors"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/dualstack"
)

// newPolicies creates the NetworkPolicy enforcer. The enforcer observes the Nodes, so it must exist before the caches start.
// It also needs the network, which is set up while the caches load. So the caller passes the network to setNetwork, before
// traffic.start runs the enforcer.
func newPolicies(ctx context.Context, cfg *Config, self member, subnets dualstack.Prefixes, cluster *cluster,
	desired *desired) (policies *networkpolicy.Enforcer, setNetwork func(*network.Network), err error) {
	var net *network.Network
	policies, err = networkpolicy.New(networkpolicy.Config{
		NodeIPs: self.ips, PodCIDRs: subnets, DNS: self.identity.Grant.Cluster.DNS, ProxyMark: network.LocalMark,
		Transact:   func(build func(*nftables.Conn) error) error { return net.Transact(build) },
		LocalPods:  func() map[string]networkpolicy.LocalPod { return localPods(net.Addresses(), desired.Pods()) },
		MissRule:   func() []expr.Any { return net.MissRule() },
		WatchPeers: networkpolicy.WatchPeers(ctx, self.api),
	}, cfg.Log)
	if err != nil {
		return nil, nil, err
	}
	cluster.nodes.Observe(policies.SetNode)
	return policies, func(n *network.Network) { net = n }, nil
}

func localPods(leases map[string]dualstack.Addrs, all []*corev1.Pod) map[string]networkpolicy.LocalPod {
	byUID := map[string]*corev1.Pod{}
	for _, pod := range all {
		byUID[string(pod.UID)] = pod
	}
	local := map[string]networkpolicy.LocalPod{}
	for uid, addrs := range leases {
		local[network.LinkName(uid)] = networkpolicy.LocalPod{Addrs: addrs, Pod: byUID[uid]}
	}
	return local
}

// rulesFailure reports which rules or routes could not be written to the kernel. It returns nil if all are in place.
func (tr *traffic) rulesFailure() error {
	return errors.Join(tr.policies.Failure(), tr.network.Failure())
}

// policyLinks delays a pod's start until the kernel has the pod's rules.
type policyLinks struct {
	pods.Links
	policies *networkpolicy.Enforcer
	metadata *metadataAccess
	desired  *desired
}

// Attach creates the pod's link, and waits until its NetworkPolicies are enforced. After an error the link stays until Detach.
func (l policyLinks) Attach(ctx context.Context, uid, netnsPath string) (dualstack.Addrs, error) {
	addrs, err := l.Links.Attach(ctx, uid, netnsPath)
	if err != nil {
		return nil, err
	}
	l.policies.PodsChanged()
	all := l.desired.Pods()
	i := slices.IndexFunc(all, func(pod *corev1.Pod) bool { return string(pod.UID) == uid })
	if i < 0 {
		return nil, errors.New("the pod has been deleted")
	}
	if err := l.metadata.apply(all[i]); err != nil {
		return nil, err
	}
	return addrs, networkpolicy.AwaitPodStart(ctx, l.desired.api, l.policies, all[i], oci.Static(all[i]))
}
