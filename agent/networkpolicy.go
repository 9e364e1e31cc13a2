package agent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/google/nftables"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/internal/dualstack"
)

// A pod that has waited this long for its policies gets an event and tries again. A static pod starts without them.
const policyWait, staticPolicyWait = 10 * time.Second, 3 * time.Second

// openPolicies makes the enforcer before the caches run. It uses the network and the pods only after runPolicies.
func openPolicies(ctx context.Context, a *agent) (err error) {
	a.policies, err = networkpolicy.New(networkpolicy.Config{
		NodeIPs: a.nodeIPs, PodCIDRs: dualstack.PodSubnets(a.node), DNS: a.grant.Cluster.DNS, ProxyMark: network.LocalMark,
		Transact:   func(build func(*nftables.Conn) error) error { return a.network.Transact(build) },
		LocalPods:  func() map[string]networkpolicy.LocalPod { return localPods(a.network.Addresses(), a.desired.Pods()) },
		WatchPeers: networkpolicy.WatchPeers(ctx, a.client),
	}, a.Log)
	if err == nil {
		a.cluster.nodes.Observe(a.policies.SetNode)
	}
	return err
}

func runPolicies(ctx context.Context, wg *sync.WaitGroup, a *agent) {
	a.network.KeepTable(networkpolicy.TableName, a.policies.Repair)
	wg.Go(func() { a.policies.Run(ctx) })
	wg.Go(func() { networkpolicy.WatchPolicies(ctx, a.client, a.policies, a.synced, a.cluster.nodes.Synced()) })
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

// policyLinks holds a pod's start up until the kernel has the pod's rules.
type policyLinks struct {
	pods.Links
	policies *networkpolicy.Enforcer
	desired  *desired
}

func (l policyLinks) Attach(ctx context.Context, uid, netnsPath string) (dualstack.Addrs, error) {
	addrs, err := l.Links.Attach(ctx, uid, netnsPath)
	if err != nil {
		return nil, err
	}
	l.policies.PodsChanged()
	all := l.desired.Pods()
	i := slices.IndexFunc(all, func(pod *corev1.Pod) bool { return string(pod.UID) == uid })
	if i < 0 {
		return nil, errors.New("the pod is deleted")
	}
	static, limit := l.desired.static.Has(all[i].UID), policyWait
	if static {
		limit = staticPolicyWait
	}
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err = networkpolicy.AwaitPolicies(bounded, l.desired.client, l.policies, all[i], static)
	if static && errors.Is(err, networkpolicy.ErrIncomplete) {
		err = ctx.Err()
	}
	return addrs, err
}
