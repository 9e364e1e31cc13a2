package detail

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/pdb"
	"github.com/holt-project/holt/server/scheduler"
	"github.com/holt-project/holt/server/transport/admin"
)

// DrainPath answers a GET with a Drain. The parameter node is the node's name.
const DrainPath = "/holt/v1/console/drain"

// ServeDrain serves DrainPath. The answer depends on all nodes and all pods, so the user must be allowed to list both.
func (h *Handler) ServeDrain(w http.ResponseWriter, r *http.Request, user auth.User) {
	h.serveQuery(w, r, user, func(v fsm.View, query url.Values, may rights.May) {
		name := query.Get("node")
		_, exists := v.Get(fsm.Key{Resource: "nodes", Name: name})
		switch {
		case !may.List("nodes", "") || !may.List("pods", ""):
			admin.WriteStatus(w, http.StatusForbidden,
				fmt.Sprintf("user %q needs permission to list nodes and the pods of all namespaces to preview a drain", user.Name))
		case !exists:
			admin.WriteStatus(w, http.StatusNotFound, fmt.Sprintf("node %q does not exist; choose another node", name))
		default:
			admin.WriteJSON(w, http.StatusOK, previewDrain(v, name, may, time.Now()))
		}
	})
}

func previewDrain(v fsm.View, node string, may rights.May, now time.Time) Drain {
	out := Drain{Obstacles: []Obstacle{}}
	add := func(pod *corev1.Pod, kind ObstacleKind, reason string) {
		reason = plaintext.ShortLine(reason, holtapi.MaxDiagnosisText)
		out.Obstacles = append(out.Obstacles, Obstacle{Namespace: pod.Namespace, Pod: pod.Name, Kind: kind, Reason: reason})
	}
	var replaced []*corev1.Pod
	for o := range v.ByIndex("pods", kinds.ByNode, node) {
		pod := o.Value.(*corev1.Pod)
		owner := metav1.GetControllerOfNoCopy(pod)
		_, static := pod.Annotations[corev1.MirrorPodAnnotationKey]
		ofDaemonSet := owner != nil && owner.Kind == "DaemonSet"
		if static || ofDaemonSet || !podutil.Active(pod) {
			continue
		}
		if may.List(pdb.Resource, pod.Namespace) {
			if reason := budgetObstacle(v, pod, now); reason != "" {
				add(pod, Budget, reason)
			}
		}
		app, hasApp := v.Get(apps.Of(v, o))
		switch {
		case owner == nil:
			add(pod, NoController, "It has no controller, so nothing will recreate it.")
		case hasApp && app.Key != o.Key && apps.Template(app.Value).Spec.NodeName == node:
			add(pod, NoNode, "Its template sets nodeName, so its replacement will start on this node again.")
		default:
			replaced = append(replaced, pod)
		}
	}
	slices.SortFunc(replaced, func(a, b *corev1.Pod) int { return cmp.Compare(a.Name, b.Name) })
	for _, stuck := range scheduler.AfterDrain(v, node, replaced) {
		switch {
		case stuck.ByVolume:
			add(stuck.Pod, LocalVolume, "No other node can use its volume, so it will stay down until you uncordon this node.")
		case len(stuck.Reasons) == 0:
			add(stuck.Pod, NoNode, "The cluster has no other node, so it will stay down until you uncordon this one.")
		default:
			add(stuck.Pod, NoNode, "No other node can run it ("+countReasons(stuck.Reasons)+"), so its replacement will stay pending.")
		}
	}
	order := []ObstacleKind{LocalVolume, NoNode, NoController, Budget}
	slices.SortStableFunc(out.Obstacles, func(a, b Obstacle) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.Kind), slices.Index(order, b.Kind)), cmp.Compare(a.Pod, b.Pod))
	})
	return out
}

// budgetObstacle returns why the API would reject the pod's eviction now, or "" if it would not.
func budgetObstacle(v fsm.View, pod *corev1.Pod, now time.Time) string {
	budgets := pdb.Of(v, pod)
	if len(budgets) == 0 || !pdb.Guarded(pod) || failover.DrainsWithStandIn(v, pod) {
		return ""
	}
	if len(budgets) > 1 {
		return fmt.Sprintf("It has more than one PodDisruptionBudget (%s and %s), so it cannot be evicted.", budgets[0].Name, budgets[1].Name)
	}
	budget := budgets[0].Value.(*policyv1.PodDisruptionBudget)
	if !pdb.Costs(budget, pod, now) || pdb.Allowed(budget) > 0 {
		return ""
	}
	return fmt.Sprintf("The PodDisruptionBudget %s allows no eviction at the moment, so the drain will wait for it.", budget.Name)
}

func countReasons(reasons map[string]int) string {
	var parts []string
	for _, reason := range slices.Sorted(maps.Keys(reasons)) {
		parts = append(parts, fmt.Sprintf("%d %s", reasons[reason], reason))
	}
	return strings.Join(parts, ", ")
}
