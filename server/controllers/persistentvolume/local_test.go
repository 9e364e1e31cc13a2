package persistentvolume_test

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// localClass is a default class for folders.
func localClass(name string, change ...func(*storagev1.StorageClass)) *storagev1.StorageClass {
	mode := storagev1.VolumeBindingWaitForFirstConsumer
	class := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: name,
		Annotations: map[string]string{"storageclass.kubernetes.io/is-default-class": "true"}},
		Provisioner: localvolume.Provisioner, VolumeBindingMode: &mode}
	for _, f := range change {
		f(class)
	}
	return class
}

func nodeAt(f *fixture, name, path string) *corev1.Node {
	n := ct.Node(name, 10, f.Now)
	if path != "" {
		n.Annotations = map[string]string{localvolume.PathAnnotation: path}
	}
	return n
}

func selected(node string) func(*claim) {
	return func(c *claim) { c.Annotations = map[string]string{selectednode.Annotation: node} }
}

func TestAFolderIsMadeOnTheSelectedNode(t *testing.T) {
	f := newFixture(t)
	f.Create(localClass("local"), nodeAt(f, "n", "/data/volumes"), newClaim("c", "1Gi", ofClass("local")))
	f.expect("c=Pending:")
	f.told("c WaitForFirstConsumer: waiting for first consumer to be created before binding")
	pod := ct.Pod("p", nil)
	pod.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "c"}}}}
	f.Create(pod)
	f.settle()
	f.told("c WaitForPodScheduled: waiting for pod p to be scheduled")

	ct.Edit(f.Cluster, "c", selected("n"))
	c := ct.Get[*claim](f.Cluster, "c")
	id := "pvc-" + string(c.UID)
	f.expect("c=Bound:" + id + " " + id + "=Bound:c")
	pv := ct.Get[*volume](f.Cluster, id)
	if pv.Spec.Local.Path != "/data/volumes/"+id || localvolume.NodeOf(pv) != "n" || pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete ||
		pv.Spec.Capacity.Storage().String() != "1Gi" || !volumeutil.Reachable(pv, nodeAt(f, "n", "")) || volumeutil.Reachable(pv, nodeAt(f, "m", "")) {
		t.Errorf("the volume is %+v", pv)
	}
	f.told("c ProvisioningSucceeded: Successfully provisioned volume " + id + " using holt.dev/local")

	// It goes with its claim, once the node has done with the folder.
	f.Remove(ct.Get[*claim](f.Cluster, "c"))
	f.expect(id + "=Released:c")
	pv = ct.Get[*volume](f.Cluster, id)
	if pv.DeletionTimestamp == nil || !slices.Equal(pv.Finalizers, []string{localvolume.Finalizer}) {
		t.Fatalf("the volume is %+v", pv.ObjectMeta)
	}
	f.Remove(ct.Get[*corev1.Node](f.Cluster, "n")) // the folder is gone with its node
	f.expect("")
}

func TestAFolderIsKeptIfItsClassSaysSo(t *testing.T) {
	f := newFixture(t)
	retain := corev1.PersistentVolumeReclaimRetain
	f.Create(localClass("keep", func(c *storagev1.StorageClass) { c.ReclaimPolicy = &retain }), nodeAt(f, "n", "/data"),
		newClaim("c", "1Gi", ofClass("keep"), selected("n")))
	f.settle()
	id := ct.Get[*claim](f.Cluster, "c").Spec.VolumeName
	f.Remove(ct.Get[*claim](f.Cluster, "c"))
	f.expect(id + "=Released:c")
	if pv := ct.Get[*volume](f.Cluster, id); pv.DeletionTimestamp != nil {
		t.Error("a volume is deleted that was to be kept")
	}
}

func TestAFolderGrows(t *testing.T) {
	f := newFixture(t)
	f.Create(localClass("local"), nodeAt(f, "n", "/data"), newClaim("c", "1Gi", ofClass("local"), selected("n")))
	f.settle()
	ct.Edit(f.Cluster, "c", func(c *claim) { c.Spec.Resources.Requests = sizeOf("3Gi") })
	f.settle()
	c := ct.Get[*claim](f.Cluster, "c")
	pv := ct.Get[*volume](f.Cluster, c.Spec.VolumeName)
	if c.Status.Capacity.Storage().String() != "3Gi" || pv.Spec.Capacity.Storage().String() != "3Gi" {
		t.Errorf("the claim has %v, the volume %v", c.Status.Capacity, pv.Spec.Capacity)
	}
}

func TestWhatAFolderCannotBe(t *testing.T) {
	block := corev1.PersistentVolumeBlock
	for want, change := range map[string]func(*claim){
		"a local volume is a directory on one node and cannot be shared": func(c *claim) {
			c.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany}
		},
		"a local directory is not a block device":    func(c *claim) { c.Spec.VolumeMode = &block },
		"claim Selector is not supported":            func(c *claim) { c.Spec.Selector = &metav1.LabelSelector{} },
		`node "bare" has not reported its directory`: selected("bare"),
	} {
		f := newFixture(t)
		f.Create(localClass("local"), nodeAt(f, "n", "/data"), nodeAt(f, "bare", ""), newClaim("c", "1Gi", ofClass("local"), selected("n"), change))
		f.expect("c=Pending:")
		f.told("c ProvisioningFailed: " + want)
	}
	f := newFixture(t)
	now := storagev1.VolumeBindingImmediate
	f.Create(localClass("now", func(c *storagev1.StorageClass) { c.VolumeBindingMode = &now }), newClaim("c", "1Gi", ofClass("now")))
	f.expect("c=Pending:")
	f.told(`c ProvisioningFailed: class "now" binds immediately`)
}

func TestAnotherNodeIsSelectedWhenTheFirstIsGone(t *testing.T) {
	f := newFixture(t)
	f.Create(localClass("local"), newClaim("c", "1Gi", ofClass("local"), selected("gone")))
	f.expect("c=Pending:")
	if _, still := ct.Get[*claim](f.Cluster, "c").Annotations[selectednode.Annotation]; still {
		t.Error("the claim waits for a node that is gone")
	}
}

func TestTheClassOfK3sNeedsNoObject(t *testing.T) {
	f := newFixture(t)
	f.Create(nodeAt(f, "n", "/data"), newClaim("c", "1Gi", ofClass("local-path")))
	f.expect("c=Pending:")
	f.told("c WaitForFirstConsumer: waiting for first consumer to be created before binding")
	ct.Edit(f.Cluster, "c", selected("n"))
	id := "pvc-" + string(ct.Get[*claim](f.Cluster, "c").UID)
	f.expect("c=Bound:" + id + " " + id + "=Bound:c")

	f.Create(localClass("local-path", func(c *storagev1.StorageClass) { c.Provisioner = "rancher.io/local-path" }),
		newClaim("d", "1Gi", ofClass("local-path"), selected("n")))
	f.expect("c=Bound:" + id + " d=Pending: " + id + "=Bound:c")
	if asked := ct.Get[*claim](f.Cluster, "d").Annotations[volumeutil.StorageProvisioner]; asked != "rancher.io/local-path" {
		t.Errorf("the claim asks the provisioner %q", asked)
	}
}
