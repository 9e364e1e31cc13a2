package scheduler_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const csiDriver = "disks.example.com"

// csiWorld has the nodes, and the class csi, whose volumes are provisioned for their first pod.
func csiWorld(t *testing.T, driver storagev1.CSIDriverSpec, nodes ...string) *world {
	w := newWorld(t)
	for _, name := range nodes {
		w.node(name)
	}
	w.Create(&storagev1.CSIDriver{ObjectMeta: metav1.ObjectMeta{Name: csiDriver}, Spec: driver},
		&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "csi"}, Provisioner: csiDriver,
			VolumeBindingMode: new(storagev1.VolumeBindingWaitForFirstConsumer)})
	return w
}

func (w *world) register(node string, limit int32) {
	w.Create(&storagev1.CSINode{ObjectMeta: metav1.ObjectMeta{Name: node}, Spec: storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{{
		Name: csiDriver, NodeID: node, Allocatable: &storagev1.VolumeNodeResources{Count: &limit}}}}})
}

// disk creates a claim that is bound to a volume of the same name.
func (w *world) disk(name string, mode corev1.PersistentVolumeAccessMode) {
	pv := volumeAt(name, "", "csi")
	c := claimOf(name, "csi", mode)
	pv.Spec.NodeAffinity = nil
	pv.Spec.PersistentVolumeSource = corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: csiDriver, VolumeHandle: name}}
	c.Spec.VolumeName = name
	volumeutil.Annotate(c, volumeutil.BindCompleted, "yes")
	w.Create(pv, c)
}

func (w *world) selected(claim string) string {
	w.settle()
	return ct.Get[*corev1.PersistentVolumeClaim](w.Cluster, claim).Annotations[selectednode.Annotation]
}

func TestAttachLimits(t *testing.T) {
	w := csiWorld(t, storagev1.CSIDriverSpec{}, "a")
	w.register("a", 2)
	for _, name := range []string{"x", "y", "z"} {
		w.disk(name, corev1.ReadWriteOnce)
	}
	w.Create(podUsing("p1", "x"), podUsing("p2", "y"), podUsing("p3", "x", "y"), podUsing("p4", "z"))
	w.want(map[string]string{"p1": "a", "p2": "a", "p3": "a"}) // a volume counts once, also within a batch
	w.says("p4", "0/1 nodes are available: 1 node(s) exceed max volume count.")

	attachment := &storagev1.VolumeAttachment{ObjectMeta: metav1.ObjectMeta{Name: "y"}, Spec: storagev1.VolumeAttachmentSpec{
		Attacher: csiDriver, NodeName: "a", Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: new("y")}}}
	w.Create(attachment)
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, "p2"))
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, "p3"))
	w.want(map[string]string{"p4": ""}) // y is still attached
	w.Remove(ct.Get[*storagev1.VolumeAttachment](w.Cluster, "y"))
	w.want(map[string]string{"p4": "a"})
}

func TestVolumesThatAreBeingProvisionedCountAgainstTheLimit(t *testing.T) {
	w := csiWorld(t, storagev1.CSIDriverSpec{}, "a")
	w.register("a", 1)
	w.Create(claimOf("x", "csi", corev1.ReadWriteOnce), claimOf("y", "csi", corev1.ReadWriteOnce), podUsing("p", "x"), podUsing("q", "y"))
	x := w.selected("x")
	y := w.selected("y")
	if x != "a" || y != "" {
		t.Errorf("the selected nodes are %q and %q, want only the first", x, y)
	}
	w.says("q", "0/1 nodes are available: 1 node(s) exceed max volume count.")
}

func TestADriverMayRequireItsRegistration(t *testing.T) {
	w := csiWorld(t, storagev1.CSIDriverSpec{PreventPodSchedulingIfMissing: new(true)}, "a", "b")
	w.disk("x", corev1.ReadWriteOnce)
	w.Create(podUsing("p", "x"))
	w.says("p", "0/2 nodes are available: 2 disks.example.com CSI driver is not installed on the node.")
	w.register("b", 5)
	w.want(map[string]string{"p": "b"})
}

func TestReadWriteOncePodHasOnePodAndPreempts(t *testing.T) {
	w := csiWorld(t, storagev1.CSIDriverSpec{}, "a", "b")
	w.disk("x", corev1.ReadWriteOncePod)
	w.Create(podUsing("p", "x"), podUsing("q", "x"))
	w.want(map[string]string{"p": "a", "q": ""}) // in one batch
	urgent := podUsing("urgent", "x")
	important(10)(urgent)
	w.Create(urgent)
	w.Settle(nil, w.loop)
	if got := w.leaving(); got != "p" {
		t.Fatalf("evicted: %q", got)
	}
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, "p"))
	w.want(map[string]string{"urgent": "a", "q": ""})
}

func TestStorageCapacity(t *testing.T) {
	w := csiWorld(t, storagev1.CSIDriverSpec{StorageCapacity: new(true)}, "a", "b", "c", "d")
	report := func(node, class, capacity, largest string) {
		c := &storagev1.CSIStorageCapacity{ObjectMeta: metav1.ObjectMeta{Name: node + "-" + class}, StorageClassName: class,
			NodeTopology: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelHostname: node}}, Capacity: new(resource.MustParse(capacity))}
		if largest != "" {
			c.MaximumVolumeSize = new(resource.MustParse(largest))
		}
		w.Create(c)
	}
	report("a", "csi", "100Gi", "512Mi")
	report("b", "csi", "512Mi", "")
	report("c", "other", "100Gi", "")
	w.Create(claimOf("x", "csi", corev1.ReadWriteOnce), podUsing("p", "x"))
	w.says("p", "0/4 nodes are available: 4 node(s) did not have enough free storage.")
	report("c", "csi", "2Gi", "")
	report("d", "csi", "50Gi", "")
	if got := w.selected("x"); got != "d" {
		t.Errorf("the selected node is %q, want the one with most capacity", got)
	}
}

func TestAllowedTopologies(t *testing.T) {
	w := csiWorld(t, storagev1.CSIDriverSpec{}, "a", "b")
	ct.Edit(w.Cluster, "csi", func(c *storagev1.StorageClass) {
		c.AllowedTopologies = []corev1.TopologySelectorTerm{{MatchLabelExpressions: []corev1.TopologySelectorLabelRequirement{{Key: zone, Values: []string{"east"}}}}}
	})
	w.Create(claimOf("x", "csi", corev1.ReadWriteOnce), podUsing("p", "x"))
	w.says("p", "0/2 nodes are available: 2 node(s) didn't find available persistent volumes to bind.")
	ct.Edit(w.Cluster, "b", in("east"))
	if got := w.selected("x"); got != "b" {
		t.Errorf("the selected node is %q", got)
	}
}

func TestANodeThatTheProvisionerRejectsIsTriedLast(t *testing.T) {
	w := csiWorld(t, storagev1.CSIDriverSpec{}, "a", "b")
	w.Create(claimOf("x", "csi", corev1.ReadWriteOnce), podUsing("p", "x"))
	for i, want := range []string{"a", "b", "a", "b"} {
		before := w.Now
		if got := w.selected("x"); got != want {
			t.Fatalf("attempt %d selects %q, want %q", i, got, want)
		}
		if pause := w.Now.Sub(before); i > 0 && pause != time.Second<<(i-1) {
			t.Errorf("attempt %d follows after %s", i, pause)
		}
		ct.Edit(w.Cluster, "x", func(c *corev1.PersistentVolumeClaim) {
			c.Annotations = map[string]string{volumeutil.StorageProvisioner: csiDriver}
		})
	}
}
