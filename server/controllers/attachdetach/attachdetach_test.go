package attachdetach_test

import (
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/nodelifecycle"
	"github.com/holt-project/holt/server/controllers/podgc"
)

func TestAVolumeFollowsItsPod(t *testing.T) {
	w := newWorld(t, corev1.ReadWriteOnce)
	w.start("unscheduled", "")
	w.want()
	w.start("a", "n1")
	a, _ := w.attachment("n1")
	// The name is that of: printf h1disk.example.comn1 | sha256sum
	if a.Name != "csi-0f30d008e2c35a9079ad5b387acb76fc4f32c1715f29f3d316190f5a1976198c" || a.Spec.Attacher != driver || *a.Spec.Source.PersistentVolumeName != "pv-data" {
		t.Fatalf("%+v", a)
	}
	w.attacher("n1")
	w.inUse("n1", volumeName)
	w.settle()
	w.wantEvent("a", "SuccessfulAttachVolume", `AttachVolume.Attach succeeded for volume "pv-data"`)
	if got := ct.Get[*corev1.Node](w.Cluster, "n1").Status.VolumesAttached; len(got) != 1 || got[0].Name != volumeName {
		t.Errorf("volumesAttached: %v", got)
	}

	w.start("b", "n2")
	w.wantEvent("b", "FailedAttachVolume", `Waiting for detach for volume "pv-data" Volume is already used by pod(s) a`)
	w.wantProblem("b", problem.VolumeAttachedElsewhere)
	ct.EditStatus(w.Cluster, "a", func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded })
	w.after(time.Hour)
	w.want("n1") // a ready node keeps a volume until it has unmounted it
	w.wantEvent("b", "FailedAttachVolume", "already exclusively attached to one node")
	w.inUse("n1")
	w.settle()
	w.want() // the attacher has not detached it yet
	if got := ct.Get[*corev1.Node](w.Cluster, "n1").Status.VolumesAttached; got != nil {
		t.Errorf("volumesAttached: %v", got)
	}
	w.attacher("n1")
	w.settle()
	w.want("n2")
}

func TestSharedVolumesAreAttachedToEachNode(t *testing.T) {
	for _, mode := range []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany, corev1.ReadOnlyMany} {
		w := newWorld(t, mode)
		w.Create(podWith("a", "n1", "data"), podWith("b", "n2", "data"), podWith("c", "n2", "data"))
		w.settle()
		w.want("n1", "n2")
		w.remove("b")
		w.want("n1", "n2")
		w.remove("c")
		w.want("n1")
	}
}

func TestTwoVolumesWithOneHandleAreOneDisk(t *testing.T) {
	w := newWorld(t, corev1.ReadWriteOnce)
	w.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "other"}})
	w.bind("other", "copy", corev1.ReadWriteOnce)
	w.start("a", "n1")
	b := podWith("b", "n2", "copy")
	b.Namespace = "other"
	w.Create(b)
	w.settle()
	w.want("n1")
	w.wantEvent("b", "FailedAttachVolume", "already used by 1 pod(s) in different namespaces")
}

func TestAClaimGetsNoVolumeOfAnotherClaim(t *testing.T) {
	w := newWorld(t, corev1.ReadWriteOnce)
	w.Put(&corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "data", UID: "recreated"},
		Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "pv-data"}})
	w.start("a", "n1")
	w.want()
	w.bind("default", "b-v", corev1.ReadWriteOnce) // the name of b's ephemeral claim, but b does not own it
	b := podWith("b", "n1", "")
	b.Namespace = "default"
	b.Spec.Volumes[0].VolumeSource = corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{}}
	b.UID = "b"
	w.Put(b)
	w.settle()
	w.want()
}

func TestPodsLearnWhyTheirVolumeIsNotAttached(t *testing.T) {
	w := newWorld(t, corev1.ReadWriteOnce)
	w.start("a", "n1")
	w.after(3 * time.Minute)
	w.wantEvent("a", "FailedAttachVolume", "timed out waiting for external-attacher of "+driver)
	w.wantProblem("a", problem.AttacherTimedOut)
	ct.EditStatus(w.Cluster, attachment.Name(source, "n1"), func(a *storagev1.VolumeAttachment) {
		a.Status.AttachError = &storagev1.VolumeError{Message: "no free slot"}
	})
	w.inUse("n1", volumeName)
	w.settle()
	w.wantEvent("a", "FailedAttachVolume", `AttachVolume.Attach failed for volume "pv-data" : no free slot`)

	w.Create(&storagev1.CSIDriver{ObjectMeta: metav1.ObjectMeta{Name: driver}, Spec: storagev1.CSIDriverSpec{AttachRequired: new(false)}})
	w.settle()
	w.want()
}

func TestANewPodCallsTheDetachmentOff(t *testing.T) {
	w := newWorld(t, corev1.ReadWriteOnce)
	w.mounted(podWith("a", "n1", "data"))
	w.remove("a")
	before, _ := w.attachment("n1")
	w.start("b", "n1")
	if after, _ := w.attachment("n1"); attachment.Usable(before) || !attachment.Usable(after) || after.UID != before.UID {
		t.Errorf("before %+v, after %+v", before, after)
	}
}

func TestForeignAttachmentsAreAdoptedOnlyForAPod(t *testing.T) {
	w := newWorld(t, corev1.ReadWriteOnce)
	w.Create(&storagev1.VolumeAttachment{ObjectMeta: metav1.ObjectMeta{Name: attachment.Name(source, "n1")}, Spec: storagev1.VolumeAttachmentSpec{
		Attacher: driver, NodeName: "n1", Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: new("pv-data")}}})
	w.settle()
	w.want("n1")
	w.start("a", "n1")
	w.Remove(ct.Get[*corev1.PersistentVolume](w.Cluster, "pv-data"))
	w.settle()
	w.want()
}

func TestAMountedVolumeWaitsSixMinutesForALostNode(t *testing.T) {
	for name, lose := range map[string]func(*world){
		"not ready": func(w *world) { w.ready("n1", corev1.ConditionFalse) },
		"lost":      func(w *world) { w.ready("n1", corev1.ConditionUnknown) },
		"deleted":   func(w *world) { w.Remove(ct.Get[*corev1.Node](w.Cluster, "n1")) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, corev1.ReadWriteOnce)
			w.mounted(podWith("a", "n1", "data"))
			lose(w)
			w.after(time.Hour)
			w.remove("a")
			w.after(5 * time.Minute)
			w.elect()
			w.settle()
			w.after(6*time.Minute - time.Second)
			w.want("n1")
			w.Now = w.Now.Add(time.Second)
			w.Settle(nil, w.loop) // by its own timer
			w.want()
			w.wantEvent("pv-data", "ForcedDetach", "6 minutes")
		})
	}
}

func TestAPodThatNoPlanHasSeenRestartsTheSixMinutes(t *testing.T) {
	w := newWorld(t, corev1.ReadWriteOnce)
	w.mounted(podWith("a", "n1", "data"))
	w.ready("n1", corev1.ConditionUnknown)
	w.remove("a")
	w.after(5 * time.Minute)
	w.Create(podWith("b", "n1", "data"))
	w.remove("b")
	w.after(6*time.Minute - time.Second)
	w.want("n1")
	w.after(time.Second)
	w.want()
}

func TestANodeThatIsRegisteredAgainGetsTimeToListItsVolumes(t *testing.T) {
	w := newWorld(t, corev1.ReadWriteOnce)
	w.mounted(podWith("a", "n1", "data"))
	w.after(time.Hour)
	again := ct.Node("n1", 10, w.Now)
	again.CreationTimestamp = metav1.NewTime(w.Now)
	w.Put(again)
	w.remove("a")
	w.want("n1")
	w.Now = w.Now.Add(time.Minute)
	w.Settle(nil, w.loop)
	w.want()
}

func TestTheOutOfServiceTaintFreesTheVolumeOfATerminatingPod(t *testing.T) {
	w := newWorld(t, corev1.ReadWriteOnce)
	w.mounted(podWith("a", "n1", "data"))
	w.run("a")
	w.ready("n1", corev1.ConditionUnknown)
	w.Delete(ct.Get[*corev1.Pod](w.Cluster, "a"))
	collector := w.Loop(podgc.New(0))
	w.settle()
	w.after(time.Hour)
	w.want("n1")
	ct.Edit(w.Cluster, "n1", func(n *corev1.Node) {
		n.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeOutOfService, Effect: corev1.TaintEffectNoExecute}}
	})
	w.Settle(nil, collector, w.loop)
	w.want()
	w.wantEvent("pv-data", "ForcedDetach", "out of service")
}

func (w *world) run(pod string) {
	ct.EditStatus(w.Cluster, pod, func(p *corev1.Pod) {
		p.Status.Phase = corev1.PodRunning
		p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "c", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	})
}

type noGossip struct{}

func (noGossip) Agent(string) (bool, time.Time) { return false, time.Time{} }
func (noGossip) ImpairedAt() time.Time          { return time.Time{} }

func TestOnlyAFenceFreesAVolumeEarly(t *testing.T) {
	for name, c := range map[string]struct {
		also    func(*world)
		seconds int // until the detachment; 0 is not in a minute
	}{
		"the fence passes":            {func(*world) {}, 12},
		"the pod is deleted by force": {func(w *world) { w.remove("db-0") }, 0},
		"another pod runs with it":    {func(w *world) { w.start("backup", "n1") }, 0},
		"another pod may have started": {func(w *world) {
			w.start("backup", "n1")
			w.Delete(ct.Get[*corev1.Pod](w.Cluster, "backup"))
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, corev1.ReadWriteOnce)
			ct.Edit(w.Cluster, "n1", func(n *corev1.Node) { n.Annotations = map[string]string{fence.Annotation: fence.Version} })
			pod := podWith("db-0", "n1", "data")
			pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "db", UID: "db", Controller: new(true)}}
			pod.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: new(int64(2))}}
			w.mounted(pod)
			lifecycle := w.Loop(nodelifecycle.New(t.Context(), noGossip{}, func(context.Context, string, string) bool { return false }, 2))
			w.Settle(nil, lifecycle)
			w.Now = w.Now.Add(time.Minute) // the leader is not new any more
			w.ready("n1", corev1.ConditionUnknown)
			c.also(w)
			detached := 0
			for second := 0; second < 60 && detached == 0; second++ {
				w.Settle(nil, lifecycle)
				w.elect() // the fence's end is in the store
				w.settle()
				if a, _ := w.attachment("n1"); a.DeletionTimestamp != nil {
					detached = second
				}
				w.Now = w.Now.Add(time.Second)
			}
			if _, there := ct.Find[*corev1.Pod](w.Cluster, "db-0"); there || detached != c.seconds {
				t.Errorf("detached after %d s, want %d; the pod is there: %t", detached, c.seconds, there)
			}
		})
	}
}
