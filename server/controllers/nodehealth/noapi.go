package nodehealth

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/failover"
)

// noAPIGrace is how long the leader must have seen an agent's complaint. An agent withdraws it within seconds of reaching a
// server, so the complaints from an outage of all servers never last that long.
const noAPIGrace = 20 * time.Second

// Complaints are what agents say in gossip.
type Complaints interface {
	// WithoutAPI lists the nodes whose agents reach no server.
	WithoutAPI() []string
	// Changed is closed when that list may have changed.
	Changed() <-chan struct{}
}

// NewAPIWatch returns the controller for nodes that gossip but reach no server. It sets their condition, for which the node
// controller taints them, and deletes the replicas that they have not started. Their running pods are left alone.
func NewAPIWatch(complaints Complaints) controllers.Controller {
	w := &apiWatch{complaints: complaints, since: map[string]time.Time{}}
	return controllers.Controller{
		Name:    "node-api-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{"nodes": controllers.Self},
		Wake:    complaints.Changed,
		Plan:    w.plan,
	}
}

type apiWatch struct {
	complaints Complaints
	since      map[string]time.Time // by node
}

func aboutAPI(c corev1.NodeCondition) bool { return c.Type == nodenet.APIUnreachable }

func (w *apiWatch) plan(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
	stored, exists := v.Get(key)
	complains := exists && slices.Contains(w.complaints.WithoutAPI(), key.Name)
	if !complains {
		delete(w.since, key.Name)
	} else if w.since[key.Name].IsZero() {
		w.since[key.Name] = now
	}
	if !exists {
		return p
	}
	node := stored.Value.(*corev1.Node)
	isReported := slices.ContainsFunc(node.Status.Conditions, aboutAPI)
	switch due := w.since[key.Name].Add(noAPIGrace); {
	case isReported && complains:
		replaceUnstarted(v, &p, node)
	case isReported:
		next := node.DeepCopy()
		next.Status.Conditions = slices.DeleteFunc(next.Status.Conditions, aboutAPI)
		p.UpdateStatus("nodes", next)
	case complains && now.Before(due):
		p.At(due)
	case complains:
		at := metav1.NewTime(now.Truncate(time.Second))
		next := node.DeepCopy()
		next.Status.Conditions = append(next.Status.Conditions, corev1.NodeCondition{
			Type: nodenet.APIUnreachable, Status: corev1.ConditionTrue, Reason: "NoServerAnswers", LastTransitionTime: at, LastHeartbeatTime: at,
			Message: "The agent is running, but cannot reach any server's API.",
		})
		p.UpdateStatus("nodes", next)
	}
	return p
}

// replaceUnstarted waits for the taint, or the replacements could be scheduled to the same node.
func replaceUnstarted(v fsm.View, p *controllers.Plan, node *corev1.Node) {
	at := slices.IndexFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeNetworkUnavailable })
	if at < 0 {
		return
	}
	tolerates := func(t corev1.Toleration) bool { return nodeselector.Tolerates(&t, &node.Spec.Taints[at]) }
	for o := range v.ByIndex("pods", kinds.ByNode, node.Name) {
		pod := o.Value.(*corev1.Pod)
		isUnstarted := pod.Status.StartTime == nil && pod.DeletionTimestamp == nil && !podrules.HasEnded(pod)
		if !isUnstarted || fence.Exclusive(pod) || slices.ContainsFunc(pod.Spec.Tolerations, tolerates) || !failover.Movable(v, pod) {
			continue
		}
		p.Delete("pods", pod)
		p.Report("pods", pod, corev1.EventTypeNormal, "NodeCannotStartPod", "Deleting pod from node "+node.Name+", which cannot reach the API")
	}
}
