package persistentvolume_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const gib = 1 << 30

type record = copies.VolumeCopies

func imageClass(name string, parameters ...string) *storagev1.StorageClass {
	return localClass(name, func(class *storagev1.StorageClass) {
		class.Annotations = nil
		class.Provisioner = copies.Driver
		class.Parameters = map[string]string{}
		for pair := range slices.Chunk(parameters, 2) {
			class.Parameters[pair[0]] = pair[1]
		}
	})
}

// imageFixture has the classes sized and replicated, and nodes that offer 10 GiB.
func imageFixture(t *testing.T, nodes ...string) *fixture {
	f := newFixture(t)
	f.Create(imageClass("sized"), imageClass("replicated", "copies", "2"))
	for _, name := range nodes {
		f.Create(nodeAt(f, name, "/data"))
		f.offer(name, copies.Offer{Bytes: 10 * gib})
	}
	return f
}

func (f *fixture) offer(node string, offer copies.Offer) {
	text, _ := json.Marshal(offer)
	ct.Edit(f.Cluster, node, func(n *corev1.Node) { n.Annotations[copies.OfferAnnotation] = string(text) })
}

// provisioned creates a claim with a selected node, and returns the name of its volume.
func (f *fixture) provisioned(name, size, class, node string, change ...func(*claim)) string {
	f.Create(newClaim(name, size, append(change, ofClass(class), selected(node))...))
	f.settle()
	return volumeutil.VolumeName(ct.Get[*claim](f.Cluster, name))
}

func (f *fixture) edit(name string, change func(*copies.Spec)) {
	ct.Edit(f.Cluster, name, func(r *record) { change(&r.Spec) })
	f.settle()
}

func makeImages(s *copies.Spec) {
	for i := range s.Copies {
		s.Copies[i].Size = s.Request
	}
}

func format(s *copies.Spec) {
	makeImages(s)
	s.Capacity = s.Request
}

func removeImages(s *copies.Spec) { s.Copies = nil }

func (f *fixture) deleted(name string) bool {
	return ct.Get[*record](f.Cluster, name).DeletionTimestamp != nil
}

func (f *fixture) wantRecords(want int) {
	f.Helper()
	f.settle()
	if got := ct.List[*record](f.Cluster); len(got) != want {
		f.Fatalf("there are %d records, want %d; events: %q", len(got), want, f.events())
	}
}

func TestADiskImageLivesAsLongAsItsClaim(t *testing.T) {
	f := imageFixture(t, "a")
	id := f.provisioned("c", "1G", "sized", "a")
	f.expect("c=Bound:" + id + " " + id + "=Bound:c")
	pv := ct.Get[*volume](f.Cluster, id)
	r := ct.Get[*record](f.Cluster, id)
	if got := fmt.Sprintf("%d %s %s %v", r.Spec.Request>>20, r.Spec.FSType, pv.Spec.Capacity.Storage(), slices.Collect(maps.Keys(r.Annotations))); got != "954 ext4 954Mi [volumes.holt.dev/label]" ||
		!r.Spec.Serves("a") || r.Spec.Mirror != nil || volumeutil.RecordOf(f.Store.View(), pv) == nil || pv.Spec.NodeAffinity != nil {
		t.Errorf("got %s, %+v and %+v", got, r.Spec, pv.Spec)
	}
	f.Remove(ct.Get[*claim](f.Cluster, "c"))
	f.expect(id + "=Released:c")
	if !f.deleted(id) {
		t.Fatal("the record is not deleted")
	}
	f.edit(id, removeImages)
	f.expect("")
	f.wantRecords(0)
}

func TestTheRecordOfARemovedNodeGoesOnlyWithItsClaim(t *testing.T) {
	f := imageFixture(t, "a")
	id := f.provisioned("c", "1Gi", "sized", "a")
	f.Remove(ct.Get[*corev1.Node](f.Cluster, "a"))
	f.expect("c=Bound:" + id + " " + id + "=Bound:c")
	f.wantRecords(1)
	f.Remove(ct.Get[*claim](f.Cluster, "c"))
	f.expect("")
	f.wantRecords(0)
}

func TestADeletedVolumeFollowsItsReclaimPolicy(t *testing.T) {
	for _, p := range []corev1.PersistentVolumeReclaimPolicy{corev1.PersistentVolumeReclaimRetain, corev1.PersistentVolumeReclaimDelete} {
		f := imageFixture(t, "a")
		id := f.provisioned("c", "1Gi", "sized", "a")
		ct.Edit(f.Cluster, id, policy(p))
		f.Delete(ct.Get[*volume](f.Cluster, id))
		f.settle()
		if f.deleted(id) {
			t.Fatalf("%s: the record of a claim is deleted", p)
		}
		f.Remove(ct.Get[*claim](f.Cluster, "c"))
		f.settle()
		if f.deleted(id) != (p == corev1.PersistentVolumeReclaimDelete) {
			t.Errorf("%s: deleted is %v", p, f.deleted(id))
		}
	}
}

func TestAClaimThatIsDeletedAfterAnyStepLeavesNothing(t *testing.T) {
	for steps := range 8 {
		f := imageFixture(t, "a")
		f.Create(newClaim("c", "1Gi", ofClass("sized"), selected("a")))
		for range steps {
			f.loop.Step()
		}
		f.Remove(ct.Get[*claim](f.Cluster, "c"))
		f.loop = f.Loop(persistentvolume.New()) // a new leader
		f.settle()
		for _, r := range ct.List[*record](f.Cluster) {
			f.edit(r.Name, removeImages)
		}
		f.expect("")
		f.wantRecords(0)
	}
}

func TestClaimsOfOneMomentShareNeitherRoomNorPorts(t *testing.T) {
	f := imageFixture(t, "a", "b")
	for _, name := range []string{"x", "y", "z"} {
		f.Create(newClaim(name, "4Gi", ofClass("replicated"), selected("a")))
	}
	f.wantRecords(2)
	r := ct.List[*record](f.Cluster)
	one := r[0].Spec.Mirror
	two := r[1].Spec.Mirror
	if min(one.Port, two.Port) != 17000 || max(one.Port, two.Port) != 17001 || one.Secret == two.Secret ||
		one.Primary != "a" || r[0].Spec.Copies[1] != (copies.Copy{Node: "b", ID: 2, State: copies.Stale}) {
		t.Errorf("got %+v and %+v, with %+v", one, two, r[0].Spec.Copies)
	}
	f.told(`z ProvisioningFailed: node "a" cannot reserve 4Gi for the volume; the scheduler will choose another node`)
	if volumeutil.Has(ct.Get[*claim](f.Cluster, "z"), selectednode.Annotation) {
		t.Error("the claim keeps its full node")
	}
}

func TestTheSecondCopyGoesWhereThePodCanFollow(t *testing.T) {
	f := imageFixture(t, "a", "big", "far", "tainted")
	f.offer("big", copies.Offer{Bytes: 50 * gib})
	f.offer("tainted", copies.Offer{Bytes: 90 * gib})
	for _, name := range []string{"far", "tainted"} {
		ct.Edit(f.Cluster, name, func(n *corev1.Node) { n.Labels = map[string]string{corev1.LabelTopologyZone: "2"} })
	}
	ct.Edit(f.Cluster, "tainted", func(n *corev1.Node) { n.Spec.Taints = []corev1.Taint{{Key: "k", Effect: corev1.TaintEffectNoSchedule}} })
	pod := ct.Pod("p", nil)
	for _, name := range []string{"x", "y"} {
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: name,
			VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}})
	}
	f.Create(pod)
	standby := func(name string) string {
		return ct.Get[*record](f.Cluster, f.provisioned(name, "1Gi", "replicated", "a")).Spec.PeerOf("a").Node
	}
	first := standby("x")
	ct.Edit(f.Cluster, "big", func(n *corev1.Node) { n.Labels = map[string]string{corev1.LabelTopologyZone: "3"} })
	if got := first + " " + standby("y") + " " + standby("unused"); got != "far far tainted" {
		t.Errorf("the second copies are on %s", got)
	}
}

func TestEachRefusalOfADiskImageIsAnEvent(t *testing.T) {
	fine := copies.Offer{Bytes: 10 * gib}
	keep := func(*claim) {}
	for _, test := range []struct {
		want   string
		class  *storagev1.StorageClass
		offer  copies.Offer
		change func(*claim)
	}{
		{"only ReadWriteOnce and", imageClass("k"), fine, func(c *claim) { c.Spec.AccessModes[0] = corev1.ReadWriteMany }},
		{`class "k": the parameter "size" is unknown`, imageClass("k", "size", "1"), fine, keep},
		{`the parameter copies is "3", and must be "1" or "2"`, imageClass("k", "copies", "3"), fine, keep},
		{`the parameter fsType is "btrfs"`, imageClass("k", "fsType", "btrfs"), fine, keep},
		{`the parameter mayPause is "yes"`, imageClass("k", "mayPause", "yes"), fine, keep},
		{"it needs a second node", imageClass("k", "copies", "2"), fine, keep},
		{"cannot have disk images: install e2fsprogs", imageClass("k"), copies.Offer{NoSized: "install e2fsprogs"}, keep},
		{"cannot have XFS volumes: install xfsprogs", imageClass("k", "fsType", "xfs"), copies.Offer{NoXFS: "install xfsprogs"}, keep},
		{"cannot have replicated volumes: no DRBD", imageClass("k", "copies", "2"), copies.Offer{NoReplicated: "no DRBD"}, keep},
		{"cannot reserve 4Pi", imageClass("k"), fine, func(c *claim) { c.Spec.Resources.Requests = sizeOf("100E") }},
		{`claim "gone" does not exist`, imageClass("k"), fine, cloneOf("gone")},
	} {
		for _, place := range []func(*claim){keep, selected("a")} {
			f := imageFixture(t, "a")
			f.offer("a", test.offer)
			f.Create(test.class.DeepCopy(), newClaim("c", "1Gi", ofClass("k"), test.change, place))
			f.expect("c=Pending:")
			f.wantRecords(0)
			if !slices.ContainsFunc(f.events(), func(e string) bool {
				return strings.Contains(e, "ProvisioningFailed") && strings.Contains(e, test.want)
			}) {
				t.Errorf("no Event has %q: %q", test.want, f.events())
			}
		}
	}
}

func TestARefusedRecordIsAnEventOfItsClaim(t *testing.T) {
	f := imageFixture(t, "a")
	f.Create(newClaim("c", "1Gi", ofClass("sized"), selected("a")))
	plan := persistentvolume.New().Plan(f.Store.View(), fsm.Key{Resource: copies.Store}, f.Now)
	after := plan.Refused(f.Store.View(), apierrors.NewServiceUnavailable("upgrade it first")).Changes
	if len(after) != 1 || after[0].Verb != controllers.Record || after[0].Object.GetName() != "c" || after[0].Event.Message != "upgrade it first" {
		t.Errorf("the refusal leads to %+v", after)
	}
}

func TestAnImmediateClassTakesTheRoomiestNode(t *testing.T) {
	f := imageFixture(t, "a", "b")
	f.offer("b", copies.Offer{Bytes: 20 * gib})
	class := imageClass("now", "fsType", "xfs")
	class.VolumeBindingMode = nil
	class.MountOptions = []string{"noatime"}
	f.Create(class, newClaim("c", "1Mi", ofClass("now")), newClaim("d", "1Mi", ofClass("now"), func(c *claim) { c.Spec.VolumeMode = new(corev1.PersistentVolumeBlock) }))
	f.settle()
	for name, want := range map[string]string{"c": "b 300Mi xfs [noatime] Filesystem", "d": "b 16Mi  [noatime] Block"} {
		pv := ct.Get[*volume](f.Cluster, ct.Get[*claim](f.Cluster, name).Spec.VolumeName)
		spec := ct.Get[*record](f.Cluster, pv.Name).Spec
		if got := fmt.Sprintf("%s %s %s %s %s", spec.Copies[0].Node, pv.Spec.Capacity.Storage(), spec.FSType, pv.Spec.MountOptions, *pv.Spec.VolumeMode); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestADiskImageGrows(t *testing.T) {
	f := imageFixture(t, "a", "b")
	id := f.provisioned("c", "1Gi", "replicated", "a")
	f.edit(id, format)
	want := func(want string) {
		t.Helper()
		f.settle()
		status := ct.Get[*claim](f.Cluster, "c").Status
		got := fmt.Sprintf("record %dGi, volume %s, claim %s", ct.Get[*record](f.Cluster, id).Spec.Request/gib,
			ct.Get[*volume](f.Cluster, id).Spec.Capacity.Storage(), status.Capacity.Storage())
		for _, c := range status.Conditions {
			got += fmt.Sprintf(" %s %s", c.Type, status.AllocatedResourceStatuses[corev1.ResourceStorage])
		}
		if got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	f.offer("b", copies.Offer{Bytes: 2 * gib})
	ct.Edit(f.Cluster, "c", func(c *claim) { c.Spec.Resources.Requests = sizeOf("3Gi") })
	want("record 1Gi, volume 1Gi, claim 1Gi")
	f.told("c VolumeResizeFailed: node b has no room for the volume to grow to 3Gi")
	f.offer("b", copies.Offer{Bytes: 3 * gib})
	f.Now = f.Now.Add(time.Minute)
	want("record 3Gi, volume 1Gi, claim 1Gi Resizing ControllerResizeInProgress")
	f.edit(id, func(s *copies.Spec) { s.Copies[0].Problem = "the disk is full" })
	f.told("c VolumeResizeFailed: node a: the disk is full")
	f.edit(id, makeImages)
	want("record 3Gi, volume 3Gi, claim 1Gi FileSystemResizePending NodeResizePending")
	f.edit(id, format)
	want("record 3Gi, volume 3Gi, claim 3Gi")
	f.told("c VolumeResizeSuccessful")
}

// After a restore from before an expansion, the agent reports an image that is larger than the claim.
func TestAnImageThatIsLargerThanItsClaimKeepsItsSize(t *testing.T) {
	f := imageFixture(t, "a")
	id := f.provisioned("c", "1Gi", "sized", "a")
	f.edit(id, func(s *copies.Spec) {
		s.Copies[0].Size = 10 * gib // all that the node offers
		s.Capacity = 10 * gib
	})
	if spec := ct.Get[*record](f.Cluster, id).Spec; spec.Capacity != 10*gib || spec.Copies[0].Size != 10*gib {
		t.Fatalf("the record is %+v", spec)
	}

	ct.Edit(f.Cluster, "c", func(c *claim) { c.Spec.Resources.Requests = sizeOf("10Gi") })
	f.settle()
	if status := ct.Get[*claim](f.Cluster, "c").Status; status.Capacity.Storage().Value() != 10*gib || len(status.Conditions) > 0 {
		t.Errorf("the claim's status is %+v; events: %q", status, f.events())
	}
}

func cloneOf(name string) func(*claim) {
	return func(c *claim) {
		c.Spec.DataSourceRef = &corev1.TypedObjectReference{Kind: "PersistentVolumeClaim", Name: name}
	}
}

func TestACloneKeepsItsSourceUntilItIsCopied(t *testing.T) {
	f := imageFixture(t, "a", "b")
	source := f.provisioned("c", "1Gi", "sized", "a")
	f.edit(source, format)
	f.provisioned("far", "1Gi", "sized", "b", cloneOf("c"))
	f.told(`far ProvisioningFailed: node "b" cannot read the data source, which is on node a`)
	f.Remove(ct.Get[*claim](f.Cluster, "far"))

	id := f.provisioned("d", "1Gi", "sized", "a", cloneOf("c"))
	f.Remove(ct.Get[*claim](f.Cluster, "c"))
	f.edit(id, func(s *copies.Spec) { s.Copies[0].Problem = "the source is in use" })
	f.expect("d=Pending: " + source + "=Released:c")
	f.told("d ProvisioningFailed: node a: the source is in use")
	if f.deleted(source) {
		t.Fatal("the source is deleted before it is copied")
	}
	f.edit(id, format)
	if !f.deleted(source) || ct.Get[*claim](f.Cluster, "d").Status.Phase != corev1.ClaimBound {
		t.Errorf("after the copying the state is %s", f.state())
	}
}

func TestADeletionSaysWhatItWaitsFor(t *testing.T) {
	f := imageFixture(t, "a", "b")
	id := f.provisioned("c", "1Gi", "replicated", "a")
	f.edit(id, format)
	clone := f.provisioned("d", "1Gi", "sized", "a", cloneOf("c"))
	f.Remove(ct.Get[*claim](f.Cluster, "c"))
	f.settle()
	f.told(id + " VolumeDelete: waiting until the volume has been copied to " + clone)
	f.edit(clone, format)
	f.edit(id, func(s *copies.Spec) { s.Copies = s.Copies[1:] })
	f.lose("b")
	f.told(id + " VolumeDelete: waiting for node b")
}

func (f *fixture) lose(node string) {
	ct.EditStatus(f.Cluster, node, func(n *corev1.Node) {
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
	})
	f.settle()
}

func TestAGrowthSaysWhatItWaitsFor(t *testing.T) {
	for class, want := range map[string]string{"sized": "node b is Joining", "replicated": "node b is not Ready"} {
		f := imageFixture(t, "a", "b")
		id := f.provisioned("c", "1Gi", class, "a")
		f.edit(id, func(s *copies.Spec) {
			format(s)
			s.BeginMove("b")
		})
		if class == "replicated" {
			f.lose("b")
		}
		ct.Edit(f.Cluster, "c", func(c *claim) { c.Spec.Resources.Requests = sizeOf("2Gi") })
		f.settle()
		if !slices.ContainsFunc(f.events(), func(e string) bool { return strings.HasPrefix(e, "c Resizing") && strings.Contains(e, want) }) {
			t.Errorf("%s: %q", class, f.events())
		}
	}
}

func TestANewVolumeBeginsAnewWithoutItsFirstNode(t *testing.T) {
	for _, class := range []string{"sized", "replicated"} {
		f := imageFixture(t, "a", "b")
		f.Create(newClaim("c", "1Gi", ofClass(class), selected("a")))
		for len(ct.List[*record](f.Cluster)) == 0 {
			f.loop.Step()
		}
		f.Remove(ct.Get[*corev1.Node](f.Cluster, "a"))
		f.settle()
		for _, r := range ct.List[*record](f.Cluster) {
			f.edit(r.Name, removeImages)
		}
		f.expect("c=Pending:")
		f.wantRecords(0)
	}
}

// planCost counts the allocations of a replicated claim's plan, among n nodes without DRBD and then n nodes with it.
func planCost(t *testing.T, n int, mode storagev1.VolumeBindingMode, lacking string) float64 {
	f := imageFixture(t)
	for i := range 2 * n {
		name := fmt.Sprintf("n%03d", i)
		f.Create(nodeAt(f, name, "/data"))
		f.offer(name, copies.Offer{Bytes: gib, NoReplicated: map[bool]string{true: lacking}[i < n]})
	}
	class := imageClass("k", "copies", "2")
	class.VolumeBindingMode = &mode
	f.Create(class, newClaim("c", "1Gi", ofClass("k")))
	key := fsm.Key{Resource: volumeutil.Claims, Namespace: "default", Name: "c"}
	return testing.AllocsPerRun(1, func() { f.loop.Plan(f.Store.View(), key, f.Now) })
}

func TestTheCostOfAClaimAmongManyNodes(t *testing.T) {
	const (
		now   = storagev1.VolumeBindingImmediate
		later = storagev1.VolumeBindingWaitForFirstConsumer
	)
	few := planCost(t, 10, now, "no DRBD")
	many := planCost(t, 60, now, "no DRBD")
	if many > 7*few {
		t.Errorf("the choice among six times as many nodes makes %v allocations instead of %v", many, few)
	}
	few = planCost(t, 2, later, "")
	many = planCost(t, 20, later, "")
	if many > 2*few {
		t.Errorf("a claim that waits for its pod reads all nodes: %v allocations instead of %v", many, few)
	}
}

func TestObstaclesHaveAProblemReason(t *testing.T) {
	shared := func(c *claim) { c.Spec.AccessModes[0] = corev1.ReadWriteMany }
	for _, test := range []struct {
		want   problem.Reason
		class  *storagev1.StorageClass
		change func(*claim)
	}{
		{problem.AccessModeUnsupported, localClass("k"), shared},
		{problem.AccessModeUnsupported, imageClass("k"), shared},
		{problem.NoNodeForVolume, imageClass("k", "copies", "2"), func(*claim) {}},
	} {
		f := imageFixture(t, "a")
		f.Create(test.class, newClaim("c", "1Gi", ofClass("k"), test.change))
		c := ct.Get[*claim](f.Cluster, "c").DeepCopy()
		if test.want == problem.AccessModeUnsupported {
			selected("a")(c)
		}
		if e := persistentvolume.Obstacle(f.Store.View(), c, f.Now); e.Problem != test.want {
			t.Errorf("got %+v, want the problem %s", e, test.want)
		}
	}
}
