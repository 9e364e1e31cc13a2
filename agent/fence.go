package agent

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/fence"
	"github.com/holt-project/holt/agent/node"
	fencing "github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/pki"
)

// newFence makes what asks whether pods may run that must not run twice. It also makes this node a witness for others.
func newFence(a *agent) *fence.Fence {
	cached := func(name string) *corev1.Node { return a.cluster.nodes.Get("", name) }
	a.pool.Answer(func(claim string) bool { return fencing.Testify(claim, cached) })
	return fence.New(fence.Config{
		Name: a.Name, Node: ownNode{a.cluster}.Read, UpdateNode: node.Via(a.client).Update,
		Pod: func(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
			pod := &corev1.Pod{}
			return pod, a.client.Get(ctx, podsGVR, namespace, name, pod)
		},
		Pods: a.cluster.Pods, Nodes: a.cluster.nodes.List, Cached: cached,
		Synced: []<-chan struct{}{a.cluster.pods.Synced(), a.cluster.nodes.Synced()},
		Confirm: func(ctx context.Context, witness, claim string) bool {
			return a.pool.Confirm(ctx, gossip.MemberName(pki.RoleAgent, witness), claim)
		},
		// The Manager is made with the Fence.
		Renew: func(ctx context.Context, uid types.UID, until time.Duration) error {
			return a.pods.Renew(ctx, uid, until)
		},
		Now: fence.SinceBoot,
	}, a.Log)
}
