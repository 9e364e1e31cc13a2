package scheduler_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

func offering(gib int64) func(*corev1.Node) {
	return func(n *corev1.Node) {
		volumeutil.Annotate(n, copies.OfferAnnotation, fmt.Sprintf(`{"bytes": %d}`, gib<<30))
	}
}

// imageWorld has the classes sized and replicated, and nodes that offer so many GiB.
func imageWorld(t *testing.T, offers map[string]int64) *world {
	w := newWorld(t)
	for name, gib := range offers {
		w.node(name, offering(gib))
	}
	for name, count := range map[string]string{"sized": "1", "replicated": "2"} {
		w.Create(&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: name}, Provisioner: copies.Driver,
			Parameters: map[string]string{"copies": count}, VolumeBindingMode: new(storagev1.VolumeBindingWaitForFirstConsumer)})
	}
	return w
}

// image creates the claim, the volume and the record v, with Current copies. The first of two nodes is the primary.
func (w *world) image(nodes ...string) { w.namedImage("v", nodes...) }

func (w *world) namedImage(name string, nodes ...string) {
	w.disk(name, corev1.ReadWriteOnce)
	pv := ct.Get[*corev1.PersistentVolume](w.Cluster, name)
	w.Remove(pv)
	pv.ResourceVersion = ""
	pv.Spec.CSI.Driver = copies.Driver
	record := &copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: copies.Spec{Request: 1 << 30}}
	for i, node := range nodes {
		record.Spec.Copies = append(record.Spec.Copies, copies.Copy{Node: node, ID: int64(i + 1), State: copies.Current})
	}
	if len(nodes) == 2 {
		record.Spec.Mirror = &copies.Mirror{Primary: nodes[0], Port: 17000}
	}
	w.Create(pv, record)
}

func (w *world) editImage(change func(*copies.Spec)) {
	ct.Edit(w.Cluster, "v", func(r *copies.VolumeCopies) { change(&r.Spec) })
}

func TestDiskImagesAreNotOverbooked(t *testing.T) {
	w := imageWorld(t, map[string]int64{"a": 3})
	w.image("a")
	for _, name := range []string{"x", "y", "z"} {
		w.Create(claimOf(name, "sized", corev1.ReadWriteOnce), podUsing(name, name))
	}
	w.Create(podUsing("x2", "x")) // a shared claim counts once
	got := func() string { return strings.Join([]string{w.selected("x"), w.selected("y"), w.selected("z")}, ",") }
	if got() != "a,a," {
		t.Fatalf("the selected nodes are %q", got())
	}
	w.says("z", "0/1 nodes are available: 1 node(s) cannot reserve 1Gi for the volume.")
	ct.Edit(w.Cluster, "a", offering(4))
	if got() != "a,a,a" {
		t.Errorf("with a larger offer the selected nodes are %q", got())
	}
}

func TestTheDiskImagesOfAPodFitTogether(t *testing.T) {
	w := imageWorld(t, map[string]int64{"a": 1})
	w.node("old")
	w.Create(claimOf("x", "sized", corev1.ReadWriteOnce), claimOf("y", "sized", corev1.ReadWriteOnce), podUsing("p", "x", "y"))
	w.says("p", "0/2 nodes are available: 1 node(s) cannot have disk images: its agent has not offered any yet; "+
		"unless it has only just joined, check its log, "+
		"1 node(s) cannot reserve the pod's volumes together.")
	w.Create(claimOf("shared", "sized", corev1.ReadWriteMany), podUsing("q", "shared"))
	w.says("q", `0/2 nodes are available: 2 node(s) cannot provision persistentvolumeclaim "shared": a disk image is open on one node`)
}

func TestAReplicatedVolumeNeedsRoomOnTwoNodes(t *testing.T) {
	w := imageWorld(t, map[string]int64{"a": 9, "b": 1})
	w.Create(claimOf("x", "replicated", corev1.ReadWriteOnce), podUsing("p", "x"), claimOf("y", "replicated", corev1.ReadWriteOnce), podUsing("q", "y"))
	w.says("q", "0/2 nodes are available: 1 node(s) cannot replicate the volume: it needs a second node")
	if w.selected("x") == "" {
		t.Error("the first claim has no node")
	}
	w.node("c", offering(1))
	if w.selected("y") == "" {
		t.Error("the second claim has no node")
	}
}

func TestAPodRunsWhereItsDiskImageOpens(t *testing.T) {
	for name, test := range map[string]struct {
		nodes  []string
		change func(*copies.Spec)
		want   string
	}{
		"sized":       {[]string{"b"}, func(*copies.Spec) {}, "b"},
		"failed":      {[]string{"b"}, func(s *copies.Spec) { s.Copies[0].Failed = true }, ""},
		"being moved": {[]string{"b"}, func(s *copies.Spec) { s.BeginMove("a") }, ""},
		"moved": {[]string{"b"}, func(s *copies.Spec) {
			s.BeginMove("c")
			s.FinishMove(2)
		}, "c"},
		"primary":        {[]string{"c", "b"}, func(*copies.Spec) {}, "c"},
		"primary stale":  {[]string{"c", "b"}, func(s *copies.Spec) { s.Copies[0].State = copies.Stale }, "b"},
		"primary waits":  {[]string{"c", "b"}, func(s *copies.Spec) { s.Copies[0].Waiting = true }, "b"},
		"primary leaves": {[]string{"c", "b"}, func(s *copies.Spec) { s.Copies[0].MoveTo = "a" }, "b"},
		"restored":       {[]string{"c", "b"}, func(s *copies.Spec) { s.Mirror.Restored = true }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := imageWorld(t, map[string]int64{"a": 9, "b": 9, "c": 9})
			w.image(test.nodes...)
			w.editImage(test.change)
			w.Create(podUsing("p", "v"))
			w.want(map[string]string{"p": test.want})
		})
	}
}

func TestThePodsOfAReplicatedVolumeShareANode(t *testing.T) {
	w := imageWorld(t, map[string]int64{"a": 9, "b": 9})
	w.image("a", "b")
	w.Create(podUsing("old", "v"))
	w.want(map[string]string{"old": "a"})
	ct.Edit(w.Cluster, "a", tainted(corev1.TaintEffectNoSchedule))
	w.Create(podUsing("new", "v"))
	w.says("new", "0/2 nodes are available: 1 node(s) didn't match the node of the volume's other pods")

	w.editImage(func(s *copies.Spec) { s.Copies[1].State = copies.Joining })
	ct.EditStatus(w.Cluster, "a", func(n *corev1.Node) {
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
	})
	w.Settle(nil, w.loop)
	w.editImage(func(s *copies.Spec) { s.Copies[1].State = copies.Current })
	w.Settle(nil, w.loop)
	if w.on("new") != "b" { // no time passes
		t.Errorf("the pod of a lost node, or a backoff, holds the new pod: %s", w.why("new").Message)
	}
}

func TestALostNodeWakesThePodsOfItsReplicatedVolumes(t *testing.T) {
	w := imageWorld(t, map[string]int64{"a": 9, "b": 9})
	w.image("a", "b")
	w.Create(podUsing("old", "v"))
	w.want(map[string]string{"old": "a"})
	ct.Edit(w.Cluster, "a", tainted(corev1.TaintEffectNoSchedule))
	w.Create(podUsing("new", "v"))
	w.want(map[string]string{"new": ""})
	ct.EditStatus(w.Cluster, "a", func(n *corev1.Node) {
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
	})
	w.want(map[string]string{"new": "b"})
}

func TestOnlyItsOwnRecordEndsThePodsBackoff(t *testing.T) {
	w := imageWorld(t, map[string]int64{"a": 9, "b": 9})
	w.image("a")
	w.editImage(func(s *copies.Spec) { s.Copies[0].Failed = true })
	w.Create(podUsing("p", "v"))
	w.Settle(nil, w.loop) // no time passes in this test
	before := w.why("p").Message
	w.node("c")
	w.Create(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "other"}, Spec: copies.Spec{Request: 1 << 30}})
	w.Settle(nil, w.loop)
	if w.why("p").Message != before {
		t.Errorf("the pod was tried again: %s", w.why("p").Message)
	}
	w.Create(claimOf("x", "sized", corev1.ReadWriteOnce)) // the pod's backoff begins
	w.Settle(nil, w.loop)
	w.editImage(func(s *copies.Spec) { s.Copies[0].Failed = false })
	w.Settle(nil, w.loop)
	if w.on("p") != "a" {
		t.Error("the pod waits for its backoff")
	}
}

func TestOneWaitingCopyOutweighsAllPrimaries(t *testing.T) {
	w := imageWorld(t, map[string]int64{"a": 9, "b": 9})
	for _, name := range []string{"v", "w", "x"} {
		w.namedImage(name, "a", "b")
	}
	w.editImage(func(s *copies.Spec) { s.On("a").Waiting = true })
	w.Create(podUsing("p", "v", "w", "x"))
	w.want(map[string]string{"p": "b"})
}

func TestAPodWaitsForItsNamespacesShareOfANode(t *testing.T) {
	w := imageWorld(t, map[string]int64{"a": 2})
	w.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop"}})
	w.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "default"}})
	w.Create(claimOf("x", "sized", corev1.ReadWriteOnce), podUsing("x", "x"), claimOf("y", "sized", corev1.ReadWriteOnce), podUsing("y", "y"))
	w.says("y", "0/1 nodes are available: 1 node(s) cannot reserve space for the volume within the namespace's share.")
	ct.Edit(w.Cluster, "default", func(ns *corev1.Namespace) { volumeutil.Annotate(ns, "limits.holt.dev/volume-share", "2Gi") })
	if got := w.selected("y"); got != "a" {
		t.Errorf("with a larger share the selected node is %q", got)
	}
}
