package attachdetach_test

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/server/controllers/attachdetach"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

const (
	driver     = "disk.example.com"
	volumeName = corev1.UniqueVolumeName("kubernetes.io/csi/disk.example.com^h1")
)

var source = &corev1.CSIPersistentVolumeSource{Driver: driver, VolumeHandle: "h1"}

// world has the nodes n1 and n2, and the claim data, which is bound to the CSI volume pv-data.
type world struct {
	*ct.Cluster
	t    ct.TB
	loop *ct.Loop
}

func newWorld(t ct.TB, mode corev1.PersistentVolumeAccessMode) *world {
	w := &world{Cluster: ct.New(t), t: t}
	w.Now = time.Now().Truncate(time.Second)
	w.Create(ct.Node("n1", 10, w.Now), ct.Node("n2", 10, w.Now))
	w.bind("default", "data", mode)
	w.elect()
	return w
}

// bind stores a claim and its volume. All volumes have the same handle.
func (w *world) bind(namespace, claim string, mode corev1.PersistentVolumeAccessMode) {
	w.Put(&corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: claim, UID: types.UID(claim)},
		Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "pv-" + claim}})
	w.Put(&corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv-" + claim}, Spec: corev1.PersistentVolumeSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{mode}, PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: source},
		ClaimRef: &corev1.ObjectReference{Namespace: namespace, Name: claim, UID: types.UID(claim)}}})
}

// elect begins the term of a new leader.
func (w *world) elect() { w.loop = w.Loop(attachdetach.New()) }

func (w *world) settle() {
	w.t.Helper()
	w.Settle(nil, w.loop)
	w.Idle(w.loop)
}

func (w *world) after(d time.Duration) {
	w.t.Helper()
	w.Now = w.Now.Add(d)
	w.settle()
}

func podWith(name, node, claim string) *corev1.Pod {
	p := ct.Pod(name, nil)
	p.Spec.NodeName = node
	p.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}}}
	return p
}

func (w *world) start(name, node string) {
	w.t.Helper()
	w.Create(podWith(name, node, "data"))
	w.settle()
}

func (w *world) remove(pod string) {
	w.t.Helper()
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, pod))
	w.settle()
}

func (w *world) attachment(node string) (*storagev1.VolumeAttachment, bool) {
	return ct.Find[*storagev1.VolumeAttachment](w.Cluster, attachment.Name(source, node))
}

// attacher takes one step of external-attacher for the node: it attaches, or it detaches and lets the object go.
func (w *world) attacher(node string) {
	switch a, ok := w.attachment(node); {
	case !ok:
	case a.DeletionTimestamp != nil:
		ct.Edit(w.Cluster, a.Name, func(a *storagev1.VolumeAttachment) { a.Finalizers = nil })
	default:
		ct.Edit(w.Cluster, a.Name, func(a *storagev1.VolumeAttachment) { a.Finalizers = []string{"external-attacher/disk"} })
		ct.EditStatus(w.Cluster, a.Name, func(a *storagev1.VolumeAttachment) { a.Status = storagev1.VolumeAttachmentStatus{Attached: true} })
	}
}

func (w *world) inUse(node string, volumes ...corev1.UniqueVolumeName) {
	ct.EditStatus(w.Cluster, node, func(n *corev1.Node) { n.Status.VolumesInUse = volumes })
}

func (w *world) ready(node string, status corev1.ConditionStatus) {
	ct.EditStatus(w.Cluster, node, func(n *corev1.Node) { n.Status.Conditions[0].Status = status })
}

// mounted starts a pod on n1, whose node has attached and mounted the volume.
func (w *world) mounted(pod *corev1.Pod) {
	w.t.Helper()
	w.Create(pod)
	w.settle()
	w.attacher("n1")
	w.inUse("n1", volumeName)
	w.settle()
}

// want checks the nodes that have an attachment which is not being deleted.
func (w *world) want(nodes ...string) {
	w.t.Helper()
	var got []string
	for _, a := range ct.List[*storagev1.VolumeAttachment](w.Cluster) {
		if a.DeletionTimestamp == nil {
			got = append(got, a.Spec.NodeName)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, nodes) {
		w.t.Fatalf("attachments at %v, want %v", got, nodes)
	}
}

func (w *world) wantEvent(object, reason, text string) {
	w.t.Helper()
	var got []string
	for _, e := range ct.List[*corev1.Event](w.Cluster) {
		if e.InvolvedObject.Name == object && e.Reason == reason && strings.Contains(e.Message, text) {
			return
		}
		got = append(got, e.InvolvedObject.Name+" "+e.Reason+" "+e.Message)
	}
	w.t.Fatalf("%s has no Event %s with %q: %q", object, reason, text, got)
}
