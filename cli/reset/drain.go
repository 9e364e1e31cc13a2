package reset

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/podrules"
)

var (
	nodes = corev1.SchemeGroupVersion.WithResource("nodes")
	pods  = corev1.SchemeGroupVersion.WithResource("pods")
)

// planDrain adds the step that drains this node. A Node that does not exist needs no drain, and is not an error.
func (c *cluster) planDrain(ctx context.Context, p *plan, cert *x509.Certificate, limit time.Duration) error {
	name := machine.NameIn(cert)
	var node corev1.Node
	if err := c.api.Get(ctx, nodes, "", name, &node); err != nil {
		return ignoreNotFound(err)
	}
	isThisMachine := slices.ContainsFunc(node.Status.Addresses, func(a corev1.NodeAddress) bool {
		return a.Type == corev1.NodeInternalIP && cert.VerifyHostname(a.Address) == nil
	})
	if !isThisMachine {
		p.keep("node %s: its address belongs to another machine", name)
		return nil
	}
	running, err := c.podsToEvict(ctx, name)
	if err != nil {
		return err
	}
	if !c.admin {
		if len(running) > 0 {
			p.addObjection("a node may not drain itself: pass an administrator's --kubeconfig, or first run kubectl drain %s --ignore-daemonsets", name)
		}
		p.keep("node %s: a node may not delete itself; afterwards run kubectl delete node %s", name, name)
		return nil
	}
	c.node = name
	items := []string{"node " + name}
	for _, pod := range running {
		item := "pod " + pod.Namespace + "/" + pod.Name
		if metav1.GetControllerOf(&pod) == nil {
			item += " (no controller replaces it)"
		}
		items = append(items, item)
	}
	p.steps = append(p.steps, step{title: "Drain", items: items, forcible: true, run: func(ctx context.Context) error {
		if err := retry(ctx, limit, c.drain); err != nil {
			return fmt.Errorf("%s is cordoned but not drained after %s (pass --force to continue anyway): %w", name, limit, err)
		}
		return nil
	}})
	return nil
}

// podsToEvict returns the node's pods, except finished pods, and DaemonSet and static pods, which would only come back.
func (c *cluster) podsToEvict(ctx context.Context, node string) ([]corev1.Pod, error) {
	var l corev1.PodList
	err := c.api.Do(ctx, client.Request{Method: http.MethodGet, Path: "/api/v1/pods", Query: "fieldSelector=spec.nodeName%3D" + node}, &l)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(l.Items, func(pod corev1.Pod) bool {
		owner := metav1.GetControllerOf(&pod)
		isDaemon := owner != nil && owner.Kind == "DaemonSet"
		isStatic := pod.Annotations[corev1.MirrorPodAnnotationKey] != ""
		return isDaemon || isStatic || podrules.HasEnded(&pod)
	}), nil
}

// drain cordons the node and evicts its pods. The error lists the pods that could not be evicted or are still terminating.
// A pod that is already gone is not an error.
func (c *cluster) drain(ctx context.Context) error {
	// A Node that has been deleted counts as drained.
	if err := c.api.Patch(ctx, nodes, "", c.node, "", types.MergePatchType, []byte(`{"spec":{"unschedulable":true}}`), &corev1.Node{}); err != nil {
		return ignoreNotFound(err)
	}
	running, err := c.podsToEvict(ctx, c.node)
	if err != nil {
		return err
	}
	// Collect all errors, so that one pod does not hold up the others. The caller retries.
	var failures error
	// Without an agent an evicted pod never terminates, so do not wait for it. An unreadable /proc counts as no agent.
	agentRuns := len(machine.PIDs(machine.Agent)) > 0
	for _, pod := range running {
		var err error
		if pod.DeletionTimestamp == nil {
			err = c.api.Do(ctx, client.Request{Method: http.MethodPost, Path: client.Path(pods, pod.Namespace, pod.Name, "eviction"),
				Body: policyv1.Eviction{
					TypeMeta:      metav1.TypeMeta{APIVersion: "policy/v1", Kind: "Eviction"},
					ObjectMeta:    metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name},
					DeleteOptions: metav1.NewPreconditionDeleteOptions(string(pod.UID)),
				}}, nil)
		}
		if err == nil && agentRuns {
			err = errors.New("it is still terminating")
		}
		if ignoreNotFound(err) != nil {
			failures = errors.Join(failures, fmt.Errorf("pod %s/%s: %w", pod.Namespace, pod.Name, err))
		}
	}
	return failures
}

// planNodeDeletion adds the step that deletes the Node. It must come after the agent has stopped, because a running agent
// would register its Node again.
func (c *cluster) planNodeDeletion(p *plan) {
	if c.node == "" {
		return
	}
	p.steps = append(p.steps, step{title: "Delete from the cluster", items: []string{"node " + c.node}, forcible: true,
		run: func(ctx context.Context) error {
			return retry(ctx, clusterTimeout, func(ctx context.Context) error {
				return ignoreNotFound(c.api.Delete(ctx, nodes, "", c.node, metav1.DeleteOptions{}))
			})
		}})
}

func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
