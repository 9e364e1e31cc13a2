package replicaset

import (
	"errors"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/objects/quota"
)

// maxRejection bounds the error that is stored in an original, because a webhook's message can have any length.
const maxRejection = 500

// scale deletes surplus replicas with all their pods. It then creates the missing replicas and the missing stand-ins.
func (r *replicas) scale() {
	keep, create := r.ownerAllowsPods()
	desired := 0
	if keep {
		desired = int(*r.rs.Spec.Replicas - composepod.FinishedCount(r.rs))
	}
	surplus := sets.New[*corev1.Pod]()
	if len(r.active) > desired {
		surplus.Insert(victims(r.siblings(), r.active)[:len(r.active)-desired]...)
	}
	var uncovered []*corev1.Pod
	for i, slot := range r.slots {
		isSurplus := surplus.Has(r.active[i])
		staying := slot.Staying()
		for _, pod := range slot {
			isNeedless := pod != staying && !podmove.IsMoving(pod) // its move was canceled
			if isSurplus || isNeedless {
				r.plan.Delete("pods", pod)
				r.plan.Report(r.resource, r.stored, corev1.EventTypeNormal, "SuccessfulDelete", "Deleted pod: "+pod.Name)
			}
		}
		if staying == nil && !isSurplus {
			uncovered = append(uncovered, slot[len(slot)-1])
		}
	}
	missing := max(0, desired-len(r.active))
	if create && missing+len(uncovered) > 0 {
		r.createPods(missing, uncovered)
	}
}

// createPods creates new replicas first, and then the stand-ins of the originals.
func (r *replicas) createPods(missing int, originals []*corev1.Pod) {
	admissionRoom := max(0, burst-r.awaitingAdmission())
	count := min(missing+len(originals), r.allowance(), admissionRoom)
	originals = originals[:max(0, count-missing)]
	for i, name := range r.freeNames(count) {
		pod := controllers.PodFromTemplate(&r.rs.Spec.Template, r.ref, r.rs.Namespace, name)
		delete(pod.Annotations, podmove.MoveAnnotation) // the template may have been copied from a pod
		delete(pod.Annotations, podmove.ReplacesAnnotation)
		message := "Created pod: " + name
		if i >= missing {
			original := originals[i-missing]
			metav1.SetMetaDataAnnotation(&pod.ObjectMeta, podmove.ReplacesAnnotation, string(podmove.SlotID(original)))
			message += ", as a stand-in for " + original.Name
		}
		r.plan.Create("pods", pod)
		r.plan.Report(r.resource, r.stored, corev1.EventTypeNormal, "SuccessfulCreate", message)
	}
	r.plan.Refused = func(v fsm.View, err error) (p controllers.Plan) {
		if missing > 0 {
			p = r.reportCreateFailure(v, err)
		}
		r.reportRejectedStandIns(v, &p, originals, err)
		return p
	}
}

// reportRejectedStandIns records in each original why it has no stand-in, so that its move can be given up.
func (r *replicas) reportRejectedStandIns(v fsm.View, p *controllers.Plan, originals []*corev1.Pod, err error) {
	covered := sets.New[types.UID]()
	for _, slot := range podmove.Slots(owners.Pods(v, r.rs)) {
		if slot.Staying() != nil {
			covered.Insert(podmove.SlotID(slot[0]))
		}
	}
	exceedsQuota := errors.Is(err, quota.ErrExceeded)
	for _, original := range originals {
		move := podmove.Of(original)
		isReported := move.Rejection != "" && move.ExceedsQuota == exceedsQuota
		if !covered.Has(podmove.SlotID(original)) && !isReported {
			move.Rejection = plaintext.ShortLine(err.Error(), maxRejection)
			move.ExceedsQuota = exceedsQuota
			p.Update("pods", podmove.With(original, move))
		}
	}
}

// freeNames returns n names that no pod has.
func (r *replicas) freeNames(n int) []string {
	names := make([]string, 0, n)
	taken := map[string]bool{}
	for i := 0; len(names) < n; i++ {
		name := controllers.GeneratedName(r.ref, r.view.Revision(), i)
		if _, exists := r.view.Get(fsm.Key{Resource: "pods", Namespace: r.rs.Namespace, Name: name}); !exists && !taken[name] {
			names = append(names, name)
			taken[name] = true
		}
	}
	return names
}
