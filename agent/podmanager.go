package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/dns"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/shim/binary"
)

func (a *agent) openPods() error {
	shim, err := binary.WriteOut(a.data("bin"))
	if err != nil {
		return err
	}
	noSeccomp := binary.Check()
	if noSeccomp != nil {
		a.Log.Warn("containers are less confined", "error", noSeccomp)
	}
	// Not from the Node: a new one has no status yet.
	capacity, allocatable, err := a.resources()
	if err != nil {
		return err
	}
	sysctls, err := oci.NewSysctls(a.AllowedUnsafeSysctls)
	if err != nil {
		return fmt.Errorf("--allowed-unsafe-sysctls: %w", err)
	}
	reserved, err := node.ParseReserved(a.SystemReserved)
	if err != nil {
		return err
	}
	a.desired = &desired{cluster: a.cluster, static: a.static, synced: a.synced}
	a.fence = newFence(a)
	a.pods = pods.New(pods.Config{
		Sysctls: sysctls, PodPids: a.PodMaxPids, Runtimes: a.Runtimes, NoSeccomp: noSeccomp,
		NodeIPs: a.nodeIPs, RunDir: a.RunDir, DataDir: a.DataDir, LogDir: a.data("logs"), CgroupRoot: a.CgroupRoot,
		ShimBinary: shim, ClusterDomain: a.grant.Cluster.Domain, Resolv: a.resolv, Capacity: capacity, Allocatable: allocatable,
		// The limit lies above allocatable by the hard eviction threshold, so pods are evicted before the kernel kills one.
		MemoryLimit: capacity.Memory().Value() - reserved.Memory().Value(),
		// The parent of another root belongs to the administrator or to a local cluster.
		OwnsCgroupParent: a.CgroupRoot == DefaultCgroupRoot,
	}, pods.Parts{Cluster: a.desired, Sources: a.desired, Synced: a.synced, RuntimeHandler: a.cluster.RuntimeHandler,
		Images: &importingStore{a.images, a.ImportDir}, Users: a.images, Permits: a.fence,
		Links:        policyLinks{a.network, a.policies, a.desired},
		Certificates: certificateAPI{a.client, a.Name},
		Node:         ownNode{a.cluster},
		Admit:        func(pod *corev1.Pod) (string, string) { return a.health.admit(pod) },
	}, a.Log)
	return nil
}

// ownNode gives the pod manager the agent's Node.
type ownNode struct{ cluster *cluster }

func (o ownNode) Cached() *corev1.Node { return o.cluster.nodes.Get("", o.cluster.node) }

func (o ownNode) Read(ctx context.Context) (*corev1.Node, error) {
	n := &corev1.Node{}
	return n, o.cluster.client.Get(ctx, nodesGVR, "", o.cluster.node, n)
}

// resolv is a pod's resolv.conf.
func (a *agent) resolv(pod *corev1.Pod) (string, error) {
	host, err := os.ReadFile(a.ResolvConf)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	return dns.PodResolv(pod, dns.PodConfig{Domain: a.grant.Cluster.Domain, Servers: []netip.Addr{a.grant.Cluster.DNS},
		Host: string(host)})
}
