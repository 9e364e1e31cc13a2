package volumesnapshot

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

type claim = corev1.PersistentVolumeClaim

func TestASnapshotOutlivesItsClaimAndWaitsForItsRestore(t *testing.T) {
	f := newFixture(t)
	f.take("s", ofData)
	f.want("s", false, "")
	record := f.record("s")
	if r := record.Spec; !r.Snapshot || r.Source != "data" || r.Request != size || !r.Serves("a") || r.MayPause {
		t.Fatalf("%+v", r)
	}
	f.Delete(ct.Get[*claim](f.Cluster, "data"))
	f.report("s", func(s *copies.Spec) { s.Copies[0].Problem = "the volume is in use" })
	f.want("s", false, "node a: the volume is in use")
	ct.Get[*claim](f.Cluster, "data")

	f.report("s", copied)
	f.want("s", true, "")
	if _, there := ct.Find[*claim](f.Cluster, "data"); there {
		t.Error("the claim is still protected")
	}
	if s := f.snapshot("s"); s.Status.RestoreSize.String() != "64Mi" || s.Status.CreationTime == nil || *s.Spec.VolumeSnapshotClassName != "holt" {
		t.Errorf("%+v", s)
	}

	f.Delete(ct.Get[*copies.VolumeCopies](f.Cluster, "data"))
	f.Create(restoreOf("s"))
	f.remove(volumeutil.Snapshots, "s")
	source, err := volumeutil.SourceOf(f.Store.View(), restoreOf("s"))
	testkit.Must(t, err)
	restored := &copies.VolumeCopies{Spec: copies.Spec{Request: 2 * size, FSType: "ext4", Copies: []copies.Copy{{Node: source.Node, ID: 1, State: copies.Current}}}}
	restored.Name = "restored"
	testkit.Must(t, source.Fill(&restored.Spec))
	f.Create(restored)
	ct.Edit(f.Cluster, "restored", func(c *claim) { c.Spec.VolumeName = "restored" })
	deleted := func() bool {
		f.settle()
		return ct.Get[*copies.VolumeCopies](f.Cluster, record.Name).DeletionTimestamp != nil
	}
	if deleted() {
		t.Fatal("the record is deleted while it is being copied")
	}
	ct.Edit(f.Cluster, "restored", func(r *copies.VolumeCopies) { copied(&r.Spec) })
	if !deleted() || f.snapshot("s") != nil {
		t.Error("the volume snapshot or its record stays")
	}
}

func TestARetainedSnapshotIsBoundAgain(t *testing.T) {
	f := newFixture(t)
	f.write(controllers.Create, volumeutil.SnapshotClasses, "keep", `{driver: volumes.holt.dev, deletionPolicy: Retain, parameters: {mayPause: "true"}}`)
	f.take("s", "spec: {volumeSnapshotClassName: keep, source: {persistentVolumeClaimName: data}}")
	f.report("s", copied)
	record := f.record("s")
	first := volumeutil.ContentKey(f.snapshot("s"))
	if !record.Spec.MayPause {
		t.Error("the class's mayPause is ignored")
	}
	f.remove(volumeutil.Snapshots, "s")
	f.remove(first.Resource, first.Name)

	const provisioned = "spec: {driver: volumes.holt.dev, deletionPolicy: Delete, source: {snapshotHandle: %s}, volumeSnapshotRef: {namespace: %s, name: %s}}"
	for _, c := range []struct{ name, handle, namespace, want string }{
		{"foreign", record.Name, "other", "is for another VolumeSnapshot"},
		{"volume", "data", "default", `no volume snapshot has the handle "data"`},
		{"good", record.Name, "default", ""},
	} {
		f.take(c.name, "spec: {source: {volumeSnapshotContentName: "+c.name+"}}")
		f.want(c.name, false, "does not exist")
		f.write(controllers.Create, volumeutil.SnapshotContents, c.name, fmt.Sprintf(provisioned, c.handle, c.namespace, c.name))
		f.settle()
		f.want(c.name, c.want == "", c.want)
		if _, err := volumeutil.SnapshotRecord(f.Store.View(), "default", c.name); (err == nil) != (c.want == "") {
			t.Errorf("%s: %v", c.name, err)
		}
		f.remove(volumeutil.Snapshots, c.name)
	}
	if c := volumeutil.Decode[content](f.Store.View(), keyOf(volumeutil.SnapshotContents, "foreign")); c.Spec.VolumeSnapshotRef.UID != "" {
		t.Error("a volume snapshot has taken the content of another namespace")
	}
	ct.Get[*copies.VolumeCopies](f.Cluster, "data")
	if ct.Get[*copies.VolumeCopies](f.Cluster, record.Name).DeletionTimestamp == nil {
		t.Error("the policy Delete is ignored")
	}
}

func TestTwoSnapshotsDoNotGetTheSameRoom(t *testing.T) {
	f := newFixture(t)
	f.write(controllers.Create, volumeutil.Snapshots, "one", ofData)
	f.write(controllers.Create, volumeutil.Snapshots, "two", ofData)
	for range 2 {
		f.Settle(nil, f.loop)
		f.Now = f.Time().Add(spaceRetryDelay)
	}
	if n := len(ct.List[*copies.VolumeCopies](f.Cluster)); n != 2 {
		t.Fatalf("%d records, want the volume and one volume snapshot", n)
	}
	if all := messageOf(f.snapshot("one").Status.Error) + messageOf(f.snapshot("two").Status.Error); !strings.Contains(all, "node a cannot reserve 64Mi") {
		t.Errorf("the errors are %q", all)
	}
	ct.Edit(f.Cluster, "a", func(n *corev1.Node) { n.Annotations[copies.OfferAnnotation] = `{"bytes":1000000000}` })
	f.Now = f.Now.Add(spaceRetryDelay)
	f.settle()
	f.want("one", false, "")
	f.want("two", false, "")
}

func TestALostRecordIsNotTakenAgain(t *testing.T) {
	f := newFixture(t)
	f.take("s", ofData)
	f.report("s", copied)
	ct.Edit(f.Cluster, f.record("s").Name, func(r *copies.VolumeCopies) { r.Finalizers = nil })
	f.Delete(f.record("s"))
	f.settle()
	f.want("s", false, "no volume snapshot has the handle")
}

func TestMistakesAreExplained(t *testing.T) {
	f := newFixture(t)
	f.boundClaim("folder", "")
	f.Create(newClaim("pending"))
	f.write(controllers.Create, volumeutil.SnapshotClasses, "other", "{driver: other, deletionPolicy: Delete}")
	f.write(controllers.Create, volumeutil.SnapshotClasses, "odd", "{driver: volumes.holt.dev, deletionPolicy: Delete, parameters: {pause: a}}")
	for i, c := range []struct{ claim, class, want string }{
		{"folder", "holt", `only the "sized" and "replicated" classes support snapshots`},
		{"pending", "holt", "has no volume yet"},
		{"missing", "holt", `claim "missing" does not exist`},
		{"data", "missing", `VolumeSnapshotClass "missing" does not exist`},
		{"data", "other", "is for the driver other"},
		{"data", "odd", "the only parameter is mayPause"},
	} {
		name := fmt.Sprint("s", i)
		f.take(name, fmt.Sprintf("spec: {volumeSnapshotClassName: %s, source: {persistentVolumeClaimName: %s}}", c.class, c.claim))
		f.want(name, false, c.want)
		if !slices.ContainsFunc(ct.List[*corev1.Event](f.Cluster), func(e *corev1.Event) bool { return strings.Contains(e.Message, c.want) }) {
			t.Errorf("no Event says %q", c.want)
		}
	}
}

func TestOtherDriversAndControllersAreLeftAlone(t *testing.T) {
	f := newFixture(t)
	f.boundClaim("theirs", "other")
	f.write(controllers.Create, volumeutil.SnapshotClasses, "other",
		`{metadata: {annotations: {snapshot.storage.kubernetes.io/is-default-class: "true"}}, driver: other, deletionPolicy: Delete}`)
	f.write(controllers.Create, volumeutil.Snapshots, "theirs", "spec: {source: {persistentVolumeClaimName: theirs}}")
	ct.Edit(f.Cluster, "theirs", func(c *claim) { c.Finalizers = []string{claimFinalizer} })
	f.Idle(f.loop)

	f.take("ours", ofData)
	f.want("ours", false, "")
	f.take("s", "spec: {source: {persistentVolumeClaimName: missing}}")
	f.write(controllers.UpdateStatus, volumeutil.Snapshots, "s", "status: {readyToUse: false, error: {message: Failed to set default snapshot class}}")
	f.Idle(f.loop)
}

func TestWhatCannotBeRestored(t *testing.T) {
	f := newFixture(t)
	f.take("s", ofData)
	f.report("s", copied)
	for want, change := range map[string]func(*claim, *copies.Spec){
		"at least 64Mi":             func(_ *claim, s *copies.Spec) { s.Request /= 2 },
		"fsType: ext4":              func(_ *claim, s *copies.Spec) { s.FSType = "xfs" },
		"has volumeMode Filesystem": func(c *claim, _ *copies.Spec) { c.Spec.VolumeMode = new(corev1.PersistentVolumeBlock) },
		"in the claim's namespace": func(c *claim, _ *copies.Spec) {
			c.Namespace = "other"
			c.Spec.DataSourceRef.Namespace = new("default")
		},
		`not exist in namespace "b`: func(c *claim, _ *copies.Spec) { c.Namespace = "b" },
		"is a Dump":                 func(c *claim, _ *copies.Spec) { c.Spec.DataSourceRef.Kind = "Dump" },
	} {
		c := restoreOf("s")
		spec := copies.Spec{Request: size, FSType: "ext4"}
		change(c, &spec)
		source, err := volumeutil.SourceOf(f.Store.View(), c)
		if err == nil {
			err = source.Fill(&spec)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestACloneOfAReplicatedVolumeIsOnThePrimary(t *testing.T) {
	f := newFixture(t)
	r := ct.Get[*copies.VolumeCopies](f.Cluster, "data")
	r.Spec.Copies = append(r.Spec.Copies, copies.Copy{Node: "b", ID: 2, State: copies.Current})
	r.Spec.Mirror = &copies.Mirror{Primary: "b"}
	if source, err := volumeutil.AsSource(f.Store.View(), r); err != nil || source.Node != "b" {
		t.Errorf("%+v, %v", source, err)
	}
}

func TestTheSnapshotsOfOneMomentGetTheirRecordsInOneStep(t *testing.T) {
	f := newFixture(t)
	ct.Edit(f.Cluster, "a", func(n *corev1.Node) { n.Annotations[copies.OfferAnnotation] = `{"bytes":9000000000}` })
	for _, name := range []string{"x", "y", "z"} {
		f.write(controllers.Create, volumeutil.Snapshots, name, ofData)
	}
	records := func() int { return len(ct.List[*copies.VolumeCopies](f.Cluster)) - 1 }
	for steps := 0; steps < 20 && records() == 0; steps++ {
		f.loop.Step()
	}
	if records() != 3 {
		t.Errorf("the step has created %d records", records())
	}
}

func TestAClaimIsReleasedWithoutReadingTheSnapshotsOfOtherClaims(t *testing.T) {
	cost := func(others int) float64 {
		f := newFixture(t)
		f.boundClaim("other", copies.Driver)
		for i := range others {
			f.write(controllers.Create, volumeutil.Snapshots, fmt.Sprint("a", i), "{metadata: {finalizers: ["+ownFinalizer+"]}, spec: {source: {persistentVolumeClaimName: other}}}")
		}
		f.take("z", ofData)
		return testing.AllocsPerRun(3, func() { f.loop.Plan(f.Store.View(), claimKey("default", "data"), f.Now) })
	}
	few := cost(0)
	many := cost(10)
	if many > 2*few {
		t.Errorf("the plan makes %v allocations beside 10 other volume snapshots, and %v without them", many, few)
	}
}
