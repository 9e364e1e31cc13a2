package totalloss_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/amend/totalloss"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	gib               = 1 << 30
	damagedRepository = "damaged"
	// savedHour is when the state was backed up.
	savedHour = 5
)

type (
	pvc     = corev1.PersistentVolumeClaim
	state   []fsm.Value
	backups []catalog.Backup
)

func hour(n int) time.Time { return time.Date(2030, 1, 1, n, 0, 0, 0, time.UTC) }

// backup is taken at the given hour, which is also its ID.
func backup(at int, volume, claim string) catalog.Backup {
	return catalog.Backup{ID: strconv.Itoa(at), Sequence: int64(at), Taken: hour(at), Namespace: "default", NamespaceUID: "default",
		Volumes: []catalog.Volume{{Name: volume, Claim: claim, ClaimUID: types.UID(claim), Repository: volume}}}
}

// newCluster stores the objects as they are, along with the built-in classes. An object's UID is its name.
func newCluster(t *testing.T, objects state) *ct.Cluster {
	c := ct.New(t)
	c.Now = hour(savedHour)
	class := func(name, provisioner string) fsm.Value {
		return &storagev1.StorageClass{ObjectMeta: meta("", name), Provisioner: provisioner,
			VolumeBindingMode: new(storagev1.VolumeBindingWaitForFirstConsumer)}
	}
	namespace := ct.Get[*corev1.Namespace](c, "default").DeepCopy()
	namespace.UID = "default"
	raw, err := c.Kinds.Of(namespace).Encode(namespace)
	testkit.Must(t, err)
	testkit.Must(t, c.Store.Renumber(0, map[fsm.Key][]byte{{Resource: "namespaces", Name: "default"}: raw}))
	for _, obj := range append(objects, class("local", localvolume.Provisioner), class("sized", copies.Driver)) {
		kind := c.Kinds.Of(obj)
		raw, err := kind.Encode(obj)
		testkit.Must(t, err)
		results, err := c.Propose(t.Context(), []fsm.Op{{Verb: fsm.Create, Resource: kind.StoredAs(), Namespace: obj.GetNamespace(), Name: obj.GetName(), Raw: raw}})
		testkit.Must(t, err)
		testkit.Must(t, results[0].Err)
	}
	return c
}

// amend applies a restore to the cluster's state. at is an hour, or 0 for the newest backups.
func amend(t *testing.T, c *ct.Cluster, all backups, at int) totalloss.Plan {
	byID := map[string]catalog.Backup{}
	for _, b := range all {
		byID[b.ID] = b
	}
	contents := catalog.NewContents(byID, map[string]catalog.Repository{damagedRepository: {Damage: "a pack is missing"}})
	sources := totalloss.Sources{Catalog: contents, Saved: hour(savedHour)}
	if at != 0 {
		sources.At = hour(at)
	}
	plan := totalloss.Match(c.Store.View(), sources)
	changes, err := totalloss.Amend(c.Kinds, c.Store.View(), plan)
	testkit.Must(t, err)
	testkit.Must(t, c.Store.Renumber(0, changes))
	return plan
}

func restore(t *testing.T, objects state, all backups, at int) (*ct.Cluster, totalloss.Plan) {
	c := newCluster(t, objects)
	return c, amend(t, c, all, at)
}

// names lists the objects, except for those that every cluster of the tests has.
func names(c *ct.Cluster) string {
	var all []string
	for o := range c.Store.View().All() {
		if o.Resource != "namespaces" && o.Resource != volumeutil.Classes {
			resource, _, _ := strings.Cut(o.Resource, ".")
			all = append(all, resource+"/"+o.Name)
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func meta(namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name, UID: types.UID(name), Annotations: map[string]string{}}
}

func node(name string) *corev1.Node {
	n := ct.Node(name, 10, hour(savedHour))
	n.Annotations = map[string]string{localvolume.PathAnnotation: "/data"}
	return n
}

func running(name string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: meta("default", name), Spec: corev1.PodSpec{NodeName: "a"}, Status: corev1.PodStatus{Phase: corev1.PodRunning}}
}

func owned(pod *corev1.Pod, kind, name string) *corev1.Pod {
	pod.OwnerReferences = []metav1.OwnerReference{{Kind: kind, Name: name, UID: types.UID(name), Controller: new(true)}}
	return pod
}

func pending(name, class string) *pvc {
	c := &pvc{ObjectMeta: meta("default", name), Status: corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimPending}}
	c.Spec.StorageClassName = &class
	c.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	c.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	return c
}

func bound(name, class string) *pvc {
	c := pending(name, class)
	c.Annotations = map[string]string{volumeutil.BindCompleted: "yes", volumeutil.BoundByController: "yes", selectednode.Annotation: "a"}
	c.Spec.VolumeName = "pvc-" + name
	c.Status = corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound, Capacity: c.Spec.Resources.Requests}
	return c
}

func csi(claim, driver string) *corev1.PersistentVolume {
	pv := &corev1.PersistentVolume{ObjectMeta: meta("", "pvc-"+claim)}
	pv.Spec.ClaimRef = volumeutil.Reference(pending(claim, ""))
	pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: driver, VolumeHandle: pv.Name}
	return pv
}

// local is the claim's directory on node a.
func local(claim string) *corev1.PersistentVolume {
	pv := csi(claim, "")
	pv.Spec.PersistentVolumeSource = corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/data/" + pv.Name}}
	pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}
	return pv
}

// record is a disk image on node a.
func record(name string, size int64) *copies.VolumeCopies {
	return &copies.VolumeCopies{ObjectMeta: meta("", name),
		Spec: copies.Spec{Request: size, Capacity: size, Copies: []copies.Copy{{Node: "a", ID: 1, State: copies.Current, Size: size}}}}
}
