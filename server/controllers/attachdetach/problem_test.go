package attachdetach_test

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func (w *world) wantProblem(object string, reason problem.Reason) {
	w.t.Helper()
	for _, e := range ct.List[*corev1.Event](w.Cluster) {
		if e.InvolvedObject.Name == object && problem.OfEvent(e) == reason {
			return
		}
	}
	w.t.Fatalf("%s has no Event with the problem %s", object, reason)
}
