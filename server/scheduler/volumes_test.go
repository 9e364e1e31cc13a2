package scheduler_test

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/ephemeral"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/scheduler"
)

// volumeCluster is two nodes, classes for folders and for volumes made by hand, and all that binds.
func volumeCluster(t *testing.T) (*ct.Cluster, []*ct.Loop) {
	c := ct.New(t)
	c.Now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, name := range []string{"a", "b"} {
		n := ct.Node(name, 10, c.Now)
		n.Annotations = map[string]string{localvolume.PathAnnotation: "/data"}
		c.Create(n)
	}
	wait := storagev1.VolumeBindingWaitForFirstConsumer
	for name, by := range map[string]string{"local": localvolume.Provisioner, "hand": volumeutil.NoProvisioner} {
		c.Create(&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: name}, Provisioner: by, VolumeBindingMode: &wait})
	}
	return c, c.Loops(scheduler.New(), persistentvolume.New(), ephemeral.New())
}

func claimOf(name, class string, mode corev1.PersistentVolumeAccessMode) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PersistentVolumeClaimSpec{
		StorageClassName: &class, AccessModes: []corev1.PersistentVolumeAccessMode{mode},
		Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}}}}
}

func volumeAt(name, node, class string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PersistentVolumeSpec{
		StorageClassName: class, AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		Capacity:               corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")},
		PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/disks/" + name}},
		NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
			MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}}}}}}}}
}

func podUsing(name string, claims ...string) *corev1.Pod {
	pod := ct.Pod(name, nil)
	for _, claim := range claims {
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: claim, VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}})
	}
	return pod
}

// place is the pod's node, or why it has none.
func place(c *ct.Cluster, name string) string {
	pod := ct.Get[*corev1.Pod](c, name)
	if pod.Spec.NodeName != "" || len(pod.Status.Conditions) == 0 {
		return pod.Spec.NodeName
	}
	return pod.Status.Conditions[0].Message
}

func TestAPodGoesWhereItsVolumesAre(t *testing.T) {
	c, loops := volumeCluster(t)
	c.Create(volumeAt("v", "b", "hand"), volumeAt("w", "b", "hand"))
	c.Settle(nil, loops...)
	// Both claims together can only be served on b; the folder is made there too.
	c.Create(claimOf("x", "hand", corev1.ReadWriteOnce), claimOf("y", "hand", corev1.ReadWriteOnce), claimOf("z", "local", corev1.ReadWriteOnce),
		podUsing("p", "x", "y", "z"))
	c.Settle(nil, loops...)
	c.Idle(loops...)
	if at := place(c, "p"); at != "b" {
		t.Fatalf("the pod is at %q", at)
	}
	if at := ct.Get[*corev1.PersistentVolumeClaim](c, "z").Annotations[selectednode.Annotation]; at != "b" {
		t.Errorf("the folder is on %q", at)
	}
	// The next pod of a claim follows its volume.
	c.Create(podUsing("q", "z"))
	c.Settle(nil, loops...)
	if at := place(c, "q"); at != "b" {
		t.Errorf("the second pod is at %q", at)
	}
}

func TestPodsThatShareANewClaimGetAllTheirVolumesOnOneNode(t *testing.T) {
	c, loops := volumeCluster(t)
	for _, name := range []string{"x", "y", "z"} {
		c.Create(claimOf(name, "local", corev1.ReadWriteOnce))
	}
	first := podUsing("first", "x", "y")
	first.Spec.NodeSelector = map[string]string{corev1.LabelHostname: "b"}
	c.Create(first, podUsing("second", "y", "z"))
	c.Settle(nil, loops...)
	for _, name := range []string{"first", "second"} {
		if at := place(c, name); at != "b" {
			t.Errorf("pod %s is at %q", name, at)
		}
	}
}

func TestAPodOfAnEphemeralVolumeIsPlaced(t *testing.T) {
	c, loops := volumeCluster(t)
	pod := ct.Pod("p", nil)
	pod.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{
		VolumeClaimTemplate: &corev1.PersistentVolumeClaimTemplate{Spec: claimOf("", "local", corev1.ReadWriteOnce).Spec}}}}}
	c.Create(pod)
	c.Settle(nil, loops...)
	if at := place(c, "p"); at != "a" {
		t.Errorf("the pod is at %q", at)
	}
}

func TestAPodWaitsForItsClaims(t *testing.T) {
	c, loops := volumeCluster(t)
	lost := claimOf("now", "", corev1.ReadWriteOnce)
	c.Create(lost, claimOf("single", "local", corev1.ReadWriteOncePod), claimOf("unmade", "hand", corev1.ReadWriteOnce),
		podUsing("none", "missing"), podUsing("unbound", "now"), podUsing("first", "single"), podUsing("nowhere", "unmade"))
	c.Settle(nil, loops...)
	c.Create(podUsing("second", "single"))
	c.Settle(nil, loops...)
	c.Idle(loops...)
	for pod, want := range map[string]string{
		"none":    `persistentvolumeclaim "missing" not found`,
		"unbound": "pod has unbound immediate PersistentVolumeClaims",
		"nowhere": "node(s) didn't find available persistent volumes to bind",
		"second":  "ReadWriteOncePod access mode already in-use by another pod",
		"first":   "a",
	} {
		if got := place(c, pod); !strings.Contains(got, want) {
			t.Errorf("pod %s: %q, want %q", pod, got, want)
		}
	}
	c.Remove(ct.Get[*corev1.Pod](c, "first"))
	c.Create(claimOf("missing", "local", corev1.ReadWriteOnce))
	c.Now = c.Now.Add(time.Minute) // they have rested
	c.Settle(nil, loops...)
	if at := place(c, "second") + place(c, "none"); at != "aa" && at != "ab" && at != "ba" {
		t.Errorf("the pods that waited are at %q", at)
	}
}

// What volumes are made for on a node keeps its room there while they are made: they can go nowhere else afterwards.
func TestPodsThatWaitForTheirVolumesKeepTheirRoom(t *testing.T) {
	c, loops := volumeCluster(t)
	for _, name := range []string{"p", "q"} {
		pod := podUsing(name, name)
		asks("3")(pod)
		c.Create(claimOf(name, "local", corev1.ReadWriteOnce), pod)
	}
	c.Settle(nil, loops...)
	c.Idle(loops...)
	if at := place(c, "p") + place(c, "q"); at != "ab" {
		t.Errorf("the pods are at %q", at)
	}
	if nominated := ct.Get[*corev1.Pod](c, "p").Status.NominatedNodeName; nominated != "" {
		t.Errorf("the pod has its place, and is still nominated for %q", nominated)
	}
}

// Among what can be reached from its node a pod gets what fits best, whatever that demands of nodes.
func TestAPodGetsTheVolumeThatFitsBest(t *testing.T) {
	c, loops := volumeCluster(t)
	sized := func(pv *corev1.PersistentVolume, size string) *corev1.PersistentVolume {
		pv.Spec.Capacity[corev1.ResourceStorage] = resource.MustParse(size)
		return pv
	}
	anywhere := sized(volumeAt("anywhere", "", "hand"), "4Gi")
	either := sized(volumeAt("either", "a", "hand"), "3Gi")
	anywhere.Spec.NodeAffinity = nil
	anywhere.Spec.Local = nil
	anywhere.Spec.NFS = &corev1.NFSVolumeSource{Server: "nas", Path: "/"}
	r := &either.Spec.NodeAffinity.Required.NodeSelectorTerms[0].MatchExpressions[0]
	r.Values = append(r.Values, "b")
	c.Create(anywhere, either, sized(volumeAt("far", "b", "hand"), "1Gi"), sized(volumeAt("near", "a", "hand"), "2Gi"))
	c.Settle(nil, loops...)
	for i, want := range []string{"near", "either", "anywhere"} {
		name := string(rune('p' + i))
		pod := podUsing(name, name)
		pinned("a")(pod)
		c.Create(claimOf(name, "hand", corev1.ReadWriteOnce), pod)
		c.Settle(nil, loops...)
		if got := ct.Get[*corev1.PersistentVolumeClaim](c, name).Spec.VolumeName; got != want {
			t.Errorf("claim %s has volume %q, want %q", name, got, want)
		}
	}
}

func TestAPodWaitsWhileItsRestoredClaimWaitsForNodes(t *testing.T) {
	c, loops := volumeCluster(t)
	claim := claimOf("data", "local", corev1.ReadWriteOnce)
	claim.Annotations = map[string]string{volumebackup.WaitForNodesAnnotation: "3"}
	c.Create(claim, podUsing("db", "data"))
	c.Settle(nil, loops...)
	if got := place(c, "db"); !strings.Contains(got, `"data" is waiting for more nodes to join`) {
		t.Fatalf("the pod's place is %q", got)
	}
	help := scheduler.Explain(c.Store.View(), ct.Get[*corev1.Pod](c, "db")).Help
	if !strings.Contains(strings.Join(help, " "), volumebackup.WaitForNodesAnnotation+"-") {
		t.Errorf("the help is %q", help)
	}

	c.Now = c.Now.Add(10 * time.Second) // the longest backoff
	ct.Edit(c, "data", func(claim *corev1.PersistentVolumeClaim) {
		delete(claim.Annotations, volumebackup.WaitForNodesAnnotation)
	})
	c.Settle(nil, loops...)
	if got := place(c, "db"); got != "a" && got != "b" {
		t.Errorf("without the annotation, the pod's place is %q", got)
	}
}

// An import rejects a volume that has a scheduled pod, so a waiting pod must not get the volume that an import has just created.
func TestAPodGetsNoNodeUntilTheImportIntoItsClaimHasFinished(t *testing.T) {
	c, loops := volumeCluster(t)
	claim := claimOf("data", "local", corev1.ReadWriteOnce)
	claim.Annotations = map[string]string{transfer.IncompleteAnnotation: "true"}
	c.Create(claim, podUsing("db", "data"))
	c.Settle(nil, loops...)
	if phase := ct.Get[*corev1.PersistentVolumeClaim](c, "data").Status.Phase; phase != corev1.ClaimBound {
		t.Fatalf("the claim is %s", phase)
	}
	if got := place(c, "db"); !strings.Contains(got, `"data" has an unfinished import`) {
		t.Fatalf("the pod's place is %q", got)
	}

	ct.Edit(c, "data", func(claim *corev1.PersistentVolumeClaim) { delete(claim.Annotations, transfer.IncompleteAnnotation) })
	c.Settle(nil, loops...)
	if got := place(c, "db"); got != "a" && got != "b" {
		t.Errorf("after the import, the pod's place is %q", got)
	}
}

func TestAPodWhoseClaimIsBoundSkipsItsBackoff(t *testing.T) {
	c, loops := volumeCluster(t)
	c.Create(podUsing("p", "data"))
	c.Settle(nil, loops...)
	c.Create(claimOf("data", "", corev1.ReadWriteOnce))
	c.Settle(nil, loops...)
	if at := place(c, "p"); !strings.Contains(at, "unbound immediate") {
		t.Fatalf("before its claim is bound, the pod is at %q", at)
	}
	c.Create(&corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "disk"}, Spec: corev1.PersistentVolumeSpec{
		AccessModes:            []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		Capacity:               ct.Get[*corev1.PersistentVolumeClaim](c, "data").Spec.Resources.Requests,
		PersistentVolumeSource: corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/data"}},
	}})
	c.Settle(nil, loops...) // the clock stands still
	if at := place(c, "p"); at != "a" && at != "b" {
		t.Errorf("after its claim was bound, the pod is at %q", at)
	}
}
