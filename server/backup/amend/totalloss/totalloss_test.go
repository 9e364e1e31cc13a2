package totalloss_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/backup/amend/totalloss"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/ephemeral"
	"github.com/holt-project/holt/server/controllers/job"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/controllers/podgc"
	"github.com/holt-project/holt/server/controllers/statefulset"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/scheduler"
)

func TestWhichBackupAClaimGets(t *testing.T) {
	requesting := func(c *pvc) *pvc {
		for key, value := range (volumebackup.Restore{Backup: "1", Volume: "source", Grant: "granted"}).Annotations() {
			volumeutil.Annotate(c, key, value)
		}
		return c
	}
	restoredAs := func(uid types.UID) state {
		c := bound("db", "local")
		from := volumebackup.Restored{Claim: uid, Restore: volumebackup.Restore{Backup: "1", Volume: "source", Grant: "granted"}}
		from.Finished = hour(3)
		volumeutil.Annotate(c, volumebackup.RestoredAnnotation, from.Encode())
		return state{c, local("db")}
	}
	source := backup(1, "source", "source")
	elsewhere := backup(7, "pvc-db", "taken")
	elsewhere.NamespaceUID = "other"
	damaged := backup(7, "pvc-db", "db")
	damaged.Volumes[0].Repository = damagedRepository
	recreated := func(hour int) catalog.Backup {
		b := backup(hour, "pvc-again", "db")
		b.Volumes[0].ClaimUID = "again"
		return b
	}
	restoredAgain := func(hour int) catalog.Backup {
		b := recreated(hour)
		b.Volumes[0].Restored = true
		return b
	}
	own := func(hour int) catalog.Backup { return backup(hour, "pvc-db", "db") }
	db := state{bound("db", "local"), local("db")}
	for _, test := range []struct {
		name    string
		state   state
		backups backups
		at      int
		want    string
	}{
		{"the newest", db, backups{own(2), own(7), own(3)}, 0, "db=7"},
		{"the newest in time", db, backups{own(2), own(7), own(3)}, 3, "db=3"},
		{"none in time", db, backups{own(7)}, 3, "db=lost"},
		{"an older one instead of a damaged one", db, backups{own(2), damaged}, 0, "db=2"},
		{"a damaged one instead of none", db, backups{damaged}, 0, "db=7"},
		{"one from before the volume was adopted", db, backups{backup(2, "pvc-db", "former")}, 0, "db=2"},
		{"one of a later volume", db, backups{own(2), backup(7, "adopted", "db")}, 0, "db=7"},
		{"none from another namespace", db, backups{own(2), elsewhere}, 0, "db=2 +taken=7"},
		{"a claim that was Pending", state{pending("db", "local")}, backups{own(7)}, 0, "db=7"},
		{"a Pending claim without a backup", state{pending("db", "local")}, nil, 0, "db=unprovisioned"},
		{"a claim that was about to be bound", state{pending("db", "local"), local("db")}, nil, 0, "db=lost"},
		{"a claim that had lost its volume", state{bound("db", "local")}, backups{own(2)}, 0, "db=2"},
		{"another driver", state{bound("db", "nfs"), csi("db", "nfs.example.com")}, backups{own(2)}, 0, "db=external"},
		{"another class", state{pending("db", "nfs")}, nil, 0, "db=external"},
		{"a restore in progress", state{requesting(pending("db", "local"))}, backups{source, own(2)}, 0, "db=1"},
		{"a restore that has finished since", state{requesting(pending("db", "local"))}, backups{source, own(7)}, 0, "db=7 +source=1"},
		{"a restore whose backup has expired", state{requesting(pending("db", "local"))}, backups{own(2)}, 0, "db=2"},
		{"a restored claim before its first backup", restoredAs("db"), backups{source}, 0, "db=1"},
		{"a restored claim after its first backup", restoredAs("db"), backups{source, own(4)}, 0, "db=4 +source=1"},
		{"a claim that has gone back to an earlier backup", restoredAs("db"), backups{source, own(2)}, 0, "db=1"},
		{"a copy of a restored claim's manifest", restoredAs("original"), backups{source}, 0, "db=lost +source=1"},
		{"a claim that the state lacks", nil, backups{own(2), own(7)}, 0, "+db=7"},
		{"a claim that was created again", db, backups{own(2), recreated(7)}, 0, "db=2 +db=7"},
		{"a claim that was restored under its name", db, backups{own(2), restoredAgain(7)}, 0, "db=7"},
		{"a restored claim that the state's has replaced", db, backups{own(2), restoredAgain(3)}, 0, "db=2 +db=3"},
		{"an earlier claim of the same name", db, backups{own(2), recreated(1)}, 0, "db=2"},
	} {
		_, plan := restore(t, test.state, test.backups, test.at)
		if got := describe(plan); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}

	for when, objects := range map[string]state{"during": {requesting(bound("db", "local")), local("db")}, "after": restoredAs("db")} {
		c, _ := restore(t, objects, backups{source}, 0)
		claim := ct.Get[*pvc](c, "db")
		if request, _ := volumebackup.RestoreOf(claim); request.Grant != "granted" || claim.Spec.VolumeName != "" {
			t.Errorf("a claim that was saved %s its restore has the request %+v and the volume %q", when, request, claim.Spec.VolumeName)
		}
	}
}

func TestAClaimWithABackupIsPendingAgain(t *testing.T) {
	old := bound("db", "sized")
	old.Annotations["team"] = "shop"
	old.Annotations[volumebackup.StatusAnnotation] = volumebackup.Status{Claim: old.UID, Problem: "the node is gone"}.Encode()
	old.Annotations[volumedata.DataOnNodeAnnotation] = "a"
	old.Spec.DataSource = &corev1.TypedLocalObjectReference{Kind: "PersistentVolumeClaim", Name: "origin"}
	pv := csi("db", copies.Driver)
	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
	cordoned := node("c")
	cordoned.Spec.Unschedulable = true
	c, _ := restore(t, state{node("a"), node("b"), cordoned, old, pv, record("pvc-db", gib), local("unclaimed"), record("pvc-stray", gib)},
		backups{backup(2, "pvc-db", "db")}, 0)

	want := pending("db", "sized")
	want.Annotations = volumebackup.Restore{Backup: "2", Volume: "pvc-db", Retain: true}.Annotations()
	want.Annotations["team"] = "shop"
	want.Annotations[volumebackup.WaitForNodesAnnotation] = "2"
	got := ct.Get[*pvc](c, "db")
	got.TypeMeta = want.TypeMeta
	got.ResourceVersion = ""
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if left := names(c); left != "persistentvolumeclaims/db" {
		t.Errorf("the state has %s", left)
	}
}

func TestTheRequestGrowsOnlyIfTheDataNeedsIt(t *testing.T) {
	for _, test := range []struct {
		name, class, saved string
		image, bytes       int64
		want               string
	}{
		{"an almost full image", "sized", "1Gi", gib, gib - 1, "1Gi"},
		{"a claim that was expanded since", "sized", "3Gi", gib, 2 * gib, "3Gi"},
		{"an image that is larger than its request", "sized", "1Gi", 2 * gib, 1, "2Gi"},
		{"more data than the image holds", "sized", "1Gi", gib, 4 * gib, "5Gi"},
		{"a directory", "local", "1Gi", 0, 4 * gib, "1Gi"},
	} {
		b := backup(2, "pvc-db", "db")
		b.Volumes[0].Bytes = test.bytes
		b.Volumes[0].Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(test.saved)}
		c, _ := restore(t, state{bound("db", test.class), record("pvc-db", test.image)}, backups{b}, 0)
		if got := ct.Get[*pvc](c, "db").Spec.Resources.Requests.Storage().String(); got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}

func TestAClaimWithoutABackupGetsNoEmptyVolume(t *testing.T) {
	uncreated := record("pvc-image", gib)
	uncreated.Spec.Capacity = 0
	uncreated.Spec.Copies[0].Size = 0
	selected := pending("new", "local")
	selected.Annotations[selectednode.Annotation] = "gone"
	c, _ := restore(t, state{node("a"), bound("files", "local"), local("files"), bound("image", "sized"), csi("image", copies.Driver),
		uncreated, selected}, nil, 0)

	view := c.Store.View()
	if volumeutil.Volume(view, "pvc-files").Annotations[localvolume.MadeAnnotation] == "" {
		t.Error("a new node with the old name would create the directory")
	}
	if spec := volumeutil.Record(view, "pvc-image").Spec; spec.Capacity == 0 || spec.Copies[0].Size == 0 {
		t.Errorf("a new node with the old name would create the image: %+v", spec)
	}
	for _, claim := range []string{"files", "image"} {
		verdict := volumeutil.Disks(view).Health(volumeutil.RecordsNamed(view, "pvc-"+claim))
		if want := "holt volume import " + claim + " FILE -n default --node NODE"; verdict.Command != want {
			t.Errorf("the verdict on %s is %+v", claim, verdict)
		}
	}
	if got := ct.Get[*pvc](c, "new").Annotations; !cmp.Equal(got, map[string]string{transfer.IncompleteAnnotation: "true"}) {
		t.Errorf("the annotations of a Pending claim are %v", got)
	}
}

func TestTheDataOfAnOldNodeIsOfferedInsteadOfANewVolume(t *testing.T) {
	c, _ := restore(t, state{node("a"), bound("db", "local"), local("db")}, backups{backup(2, "pvc-db", "db")}, 0)
	returned := node("a")
	returned.Annotations[volumedata.ReportAnnotation] = volumedata.Report{Data: []volumedata.Data{{Volume: "pvc-db", Kind: transfer.Directory}}}.Encode()
	c.Create(returned)
	hold := persistentvolume.HoldOf(c.Store.View(), ct.Get[*pvc](c, "db"), c.Now)
	if hold == nil || !strings.HasPrefix(hold.Command, "holt volume adopt pvc-db db") {
		t.Errorf("the hold is %+v", hold)
	}
}

func TestWhatIsRemovedWithTheNodes(t *testing.T) {
	lease := func(namespace, name string) *coordinationv1.Lease {
		return &coordinationv1.Lease{ObjectMeta: meta(namespace, name)}
	}
	mirror := running("mirror")
	mirror.Annotations[corev1.MirrorPodAnnotationKey] = "hash"
	terminating := running("terminating")
	terminating.DeletionTimestamp = &metav1.Time{Time: hour(1)}
	finished := running("finished")
	finished.Status.Phase = corev1.PodSucceeded
	uncounted := owned(running("uncounted"), "Job", "report")
	uncounted.Status.Phase = corev1.PodSucceeded
	uncounted.Finalizers = []string{batchv1.JobTrackingFinalizer}
	devices := &resourcev1.ResourceClaim{ObjectMeta: meta("default", "gpu")}
	devices.Finalizers = []string{resourcev1.Finalizer}
	devices.Status.Allocation = &resourcev1.AllocationResult{}
	snapshot := func(name string, capacity int64) *copies.VolumeCopies {
		r := record(name, gib)
		r.Spec.Snapshot = true
		r.Spec.Capacity = capacity
		return r
	}
	external := pending("nfs", "nfs")
	external.Annotations[selectednode.Annotation] = "a"
	c, _ := restore(t, state{
		node("a"), lease(corev1.NamespaceNodeLease, "a"), lease("default", "operator"),
		&storagev1.CSINode{ObjectMeta: meta("", "a")}, &storagev1.VolumeAttachment{ObjectMeta: meta("", "csi-1")},
		&resourcev1.ResourceSlice{ObjectMeta: meta("", "on-a"), Spec: resourcev1.ResourceSliceSpec{NodeName: new("a")}},
		&resourcev1.ResourceSlice{ObjectMeta: meta("", "shared")}, devices,
		running("bare"), owned(running("web"), "ReplicaSet", "web"), mirror, terminating, finished, uncounted,
		snapshot("taken", gib), snapshot("unfinished", 0), external, csi("static", "nfs.example.com"),
	}, nil, 0)

	want := "leases/operator persistentvolumeclaims/nfs persistentvolumes/pvc-static pods/bare pods/uncounted resourceclaims/gpu " +
		"resourceslices/shared volumecopies/taken"
	if got := names(c); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if ct.Get[*resourcev1.ResourceClaim](c, "gpu").Status.Allocation != nil || volumeutil.Has(ct.Get[*pvc](c, "nfs"), selectednode.Annotation) {
		t.Error("a claim is still tied to the old node")
	}
}

// The real controllers build the old cluster, and then bring it back without any time passing.
func TestTheWorkloadsRunAgainAtOnce(t *testing.T) {
	for _, newNode := range []string{"a", "new"} {
		t.Run(newNode, func(t *testing.T) {
			c := newCluster(t, nil)
			run := func() {
				c.Settle(c.Kubelet(""), c.Loops(scheduler.New(), persistentvolume.New(), ephemeral.New(), podgc.New(0), job.New(), statefulset.New())...)
			}
			labels := map[string]string{"app": "db"}
			set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Name: "db"}, Spec: appsv1.StatefulSetSpec{
				Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "db"),
				VolumeClaimTemplates: []pvc{{ObjectMeta: metav1.ObjectMeta{Name: "data"}, Spec: pending("", "local").Spec}}}}
			report := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "report"}, Spec: batchv1.JobSpec{
				BackoffLimit: new(int32(0)), ActiveDeadlineSeconds: new(int64(60)), Template: ct.Template(nil, "report")}}
			report.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyNever
			bare := ct.Pod("bare", nil)
			bare.Spec.Volumes = []corev1.Volume{{Name: "scratch", VolumeSource: corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{
				VolumeClaimTemplate: &corev1.PersistentVolumeClaimTemplate{Spec: pending("", "local").Spec}}}}}
			c.Create(node("a"), set, report, bare)
			run()
			data := ct.Get[*pvc](c, "data-db-0")
			scratch := ct.Get[*pvc](c, "bare-scratch")
			saved := backup(2, data.Spec.VolumeName, data.Name)
			saved.NamespaceUID = ct.Get[*corev1.Namespace](c, "default").UID

			amend(t, c, backups{saved}, 0)
			c.Now = c.Now.Add(time.Hour)
			c.Create(node(newNode))
			run()

			var placed []string
			for _, pod := range ct.List[*corev1.Pod](c) {
				name, _, _ := strings.Cut(pod.Name, "-")
				placed = append(placed, fmt.Sprint(name, " ", pod.Spec.NodeName, " ", pod.Status.Phase))
			}
			if want := []string{"bare " + newNode + " Running", "db " + newNode + " Running", "report " + newNode + " Running"}; !slices.Equal(placed, want) {
				t.Errorf("the pods are %q", placed)
			}
			if status := ct.Get[*batchv1.Job](c, "report").Status; status.Failed > 0 || len(status.Conditions) > 0 {
				t.Errorf("the Job's status is %+v", status)
			}
			restored := ct.Get[*pvc](c, "data-db-0")
			_, requested := volumebackup.RestoreOf(restored)
			pv := volumeutil.Volume(c.Store.View(), restored.Spec.VolumeName)
			if restored.UID != data.UID || !requested || pv == nil || localvolume.NodeOf(pv) != newNode {
				t.Errorf("the claim is %+v", restored)
			}
			if ct.Get[*pvc](c, "bare-scratch").UID == scratch.UID || len(ct.List[*corev1.PersistentVolume](c)) != 2 {
				t.Error("the ephemeral volume was not replaced")
			}
		})
	}
}

// describe returns the backup or the outcome of each claim, and then the other backups with a plus sign.
func describe(plan totalloss.Plan) string {
	outcomes := map[totalloss.Outcome]string{totalloss.Lost: "lost", totalloss.Unprovisioned: "unprovisioned", totalloss.External: "external"}
	var parts []string
	for _, claim := range plan.Claims {
		parts = append(parts, claim.Name+"="+outcomes[claim.Outcome]+claim.Backup.Backup.ID)
	}
	for _, entry := range plan.Others {
		parts = append(parts, "+"+entry.Volume.Claim+"="+entry.Backup.ID)
	}
	return strings.Join(parts, " ")
}
