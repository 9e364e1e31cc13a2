package diagnosis_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/holtapi"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis"
)

func TestOnlyAUsersOwnPathMayBeCreatedByHand(t *testing.T) {
	const provisioned = "v, annotations: {pv.kubernetes.io/provisioned-by: holt.dev/local, holt.dev/node: a}"
	const missingVolume = `persistent volume "v": stat /volumes/v: no such file or directory`
	for _, c := range []struct{ metadata, message, pattern string }{
		{provisioned, missingVolume, " => do not create the directory.* holt volume list.* holt volume adopt"},
		{provisioned, "stat /etc/app: no such file or directory", " => create the path"},
		{"v", missingVolume, " => create the path"},
	} {
		pv := object("v1", "PersistentVolume", c.metadata, "spec: {local: {path: /volumes/v}}")
		all := objects{pod("nodeName: a, " + usesData), boundClaim("1Gi", ""), pv, event("Pod", "FailedMount", c.message)}
		wantFinding(t, nil, all, c.pattern)
	}
}

func myClaim() *corev1.PersistentVolumeClaim {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "mine"}}
	claim.Spec.VolumeName = "v"
	claim.Status.Phase = corev1.ClaimBound
	return claim
}

func TestAnEvictedPodBlocksTheDeletionOfItsClaim(t *testing.T) {
	c := ct.New(t)
	claim := myClaim()
	claim.DeletionTimestamp = new(metav1.Now())
	claim.Finalizers = []string{"kubernetes.io/pvc-protection"}
	evicted := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "evicted"}}
	evicted.Spec.NodeName = "a"
	evicted.Spec.Volumes = []corev1.Volume{{Name: "data"}}
	evicted.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name}
	evicted.Status.Phase = corev1.PodFailed
	c.Put(claim)
	c.Put(evicted)
	findingWith(t, c, nil, "persistentvolumeclaims", "pod evicted still uses it")
}

func TestAnUnfinishedImportIsAFinding(t *testing.T) {
	c := ct.New(t)
	claim := myClaim()
	claim.Annotations = map[string]string{transfer.IncompleteAnnotation: "true"}
	c.Put(claim)
	f := findingWith(t, c, nil, "persistentvolumeclaims", "an import has not finished")
	if f.Severity != holtapi.SeverityWarning {
		t.Errorf("the severity is %s, although the import may still be running", f.Severity)
	}
}

func TestAPodThatWaitsForAnImportMustBeStoppedFirst(t *testing.T) {
	claim := namespaced("v1", "PersistentVolumeClaim", "data, annotations: {"+transfer.IncompleteAnnotation+": 'true'}",
		"spec: {volumeName: v}, status: {phase: Bound}")
	wantFinding(t, nil, objects{pod("nodeName: a, " + usesData), claim},
		"an import has not finished.* => .*stop the pods .* run holt volume import again")
}

func TestAnUnscheduledPodThatWaitsForAnImportNeedNotBeStopped(t *testing.T) {
	claim := namespaced("v1", "PersistentVolumeClaim", "data, annotations: {"+transfer.IncompleteAnnotation+": 'true'}",
		"spec: {volumeName: v}, status: {phase: Bound}")
	wantFinding(t, nil, objects{pod(usesData), claim}, "an import has not finished.* => unless the import is still running, run holt volume import again")
}

func TestALocalVolumeIsUnavailableWithoutItsNode(t *testing.T) {
	for _, status := range []corev1.ConditionStatus{corev1.ConditionTrue, corev1.ConditionUnknown} {
		c := ct.New(t)
		n := ct.Node("a", 10, time.Now())
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: status}}
		pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}}
		pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}
		pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/volumes/v"}
		c.Put(n)
		c.Put(pv)
		c.Put(myClaim())
		for _, key := range []fsm.Key{
			{Resource: "persistentvolumeclaims", Namespace: "default", Name: "mine"},
			{Resource: "persistentvolumes", Name: "v"},
		} {
			for caller, x := range map[string]*diagnosis.Examiner{"why": {}, "status": {Survey: true}, "console": {Live: true}} {
				x.View = c.Store.View()
				o, _ := x.View.Get(key)
				findings := x.Examine(t.Context(), o).Findings
				got := len(findings) > 0 && findings[0].Cause == "the volume is Unavailable: node a is not Ready"
				want := caller == "why" && status != corev1.ConditionTrue
				if got != want {
					t.Errorf("%s of %s with Ready=%s: %+v", caller, key.Resource, status, findings)
				}
			}
		}
	}
}
