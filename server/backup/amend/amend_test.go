package amend_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/amend"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/savednamespace"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

type ruleTest struct {
	name string
	// present is nil if there is no cluster.
	backup, present   state
	restored, effects string
}

func checkRules(t *testing.T, tests []ruleTest) {
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			view, result := restore(t, test.backup, test.present)
			if summarize(view) != test.restored || kindsOf(result) != test.effects {
				t.Errorf("restored %q with the effects %q, want %q with %q", summarize(view), kindsOf(result), test.restored, test.effects)
			}
		})
	}
}

func TestARestoredStateSaysHowFarItWentBack(t *testing.T) {
	then := time.Date(2026, 3, 1, 6, 0, 0, 0, time.UTC)
	now := then.Add(time.Hour)
	settings := &corev1.ConfigMap{ObjectMeta: meta(volumebackup.SettingsNamespace, volumebackup.SettingsName)}
	for _, test := range []struct {
		backup state
		want   []savednamespace.Rewind
	}{
		{base(), nil}, // without a location, there are no recovery points
		{append(base(), settings), []savednamespace.Rewind{{To: then, At: now}}},
	} {
		stored := test.backup.encode(t)
		result, err := amend.Backup(stored, nil, amend.Options{BackTo: then}, now)
		testkit.Must(t, err)
		maps.Copy(stored, result.Changes)
		if got := savednamespace.RewindsOf(viewOf(t, stored)); !slices.Equal(got, test.want) {
			t.Errorf("got %v, want %v", got, test.want)
		}
	}
}

func TestRetainStays(t *testing.T) {
	renamed := with(retained(external()), func(pv *corev1.PersistentVolume) { pv.Name = "rescued" })
	keptData := directory
	keptData.Retain = true
	checkRules(t, []ruleTest{
		{"local", state{claim(), local("a")}, state{claim(), retained(local("a"))}, "pvc pv:Retain", "Retained"},
		{"CSI", state{claim(), external()}, state{claim(), retained(external())}, "pvc pv:Retain", "Retained"},
		{"CSI under another name", state{claim(), external()}, state{renamed}, "pvc pv:Retain", "Retained"},
		{"a record without its volume", state{claim(), sized(), record("a")}, state{record("a")}, "pvc pv:Retain record", "Retained"},
		{"data without a record", state{claim(), local("a")}, state{reporting("a", keptData)}, "pvc pv:Retain", "Retained"},
		{"released in the backup", state{local("a")}, state{retained(local("a"))}, "pv:Retain", "Retained"},
		{"Delete stays too", state{claim(), local("a")}, state{claim(), local("a")}, "pvc pv:Delete", ""},
		{"Retain in the backup", state{claim(), retained(local("a"))}, state{claim(), local("a")}, "pvc pv:Retain", ""},
		{"a volume that is yet to be created", state{unboundClaim(), pending(emptyRecord("a"))},
			state{claim(), retained(sized()), record("a")}, "pvc", "LeftOut"},
	})
}

func TestTheLabelOfARecordFollowsThePolicy(t *testing.T) {
	labeled := annotated(record("a"), volumedata.LabelAnnotation, volumedata.LabelOf(sized()).Encode())
	view, _ := restore(t, state{claim(), sized(), labeled}, state{claim(), retained(sized()), record("a")})
	if label := volumedata.LabelOfRecord(volumeutil.Record(view, volumeName)); !label.Retain {
		t.Errorf("the label is %+v", label)
	}
}

func TestNoDeletionOfAClaimIsRevived(t *testing.T) {
	live := state{claim(), local("a")}
	doomed := state{deleting(claim()), local("a")}
	doomedNamespace := state{deleting(namespace("shop")), claim(), local("a")}
	ephemeral := func() *corev1.PersistentVolumeClaim { return owned(claim(), "Pod", "web") }
	const canceled = "DeletionCanceled"
	checkRules(t, []ruleTest{
		{"the volume exists", doomed, live, "pvc pv:Delete", canceled},
		{"rescued with Retain", doomed, state{retained(local("a"))}, "pvc pv:Retain", canceled + " Retained"},
		{"in the trash", doomed, state{reporting("a", trashed)}, "pvc pv:Delete", "FromTrash " + canceled},
		{"the data is gone", doomed, state{}, "pvc! pv:Delete", ""},
		{"another node is down", doomed, state{downNode("b")}, "pvc pv:Delete", "WithoutData " + canceled},
		{"an old agent", doomed, state{silentNode("a")}, "pvc pv:Delete", "Unverified " + canceled},
		{"an unreadable disk", doomed, state{node("a", volumedata.Report{Problem: "I/O error"})}, "pvc pv:Delete", "Unverified " + canceled},
		{"a truncated report", doomed, state{node("a", volumedata.Report{Omitted: 1})}, "pvc pv:Delete", "Unverified " + canceled},
		{"an outdated report", doomed, state{node("a", volumedata.Report{Restored: now})}, "pvc pv:Delete", "WithoutData " + canceled},
		{"a deleted Node", state{deleting(claim()), local("c")}, state{}, "pvc pv:Delete", "Unverified " + canceled},
		{"another cluster", doomed, state{otherCluster()}, "pvc pv:Delete", "WithoutData " + canceled},
		{"no cluster", doomed, nil, "pvc pv:Delete", "Unverified " + canceled},
		{"CSI", state{deleting(claim()), external()}, state{claim(), external()}, "pvc pv:Delete", canceled},
		{"CSI, deleted since", state{deleting(claim()), external()}, state{}, "pvc! pv:Retain", "Retained"},

		{"a namespace", doomedNamespace, live, "pvc pv:Delete", canceled},
		{"a namespace whose data is gone", doomedNamespace, state{}, "ns! pvc pv:Delete", ""},
		{"a namespace without volumes", state{deleting(namespace("shop"))}, nil, "ns!", ""},

		{"ephemeral", state{deleting(ephemeral()), local("a")}, state{ephemeral(), local("a")}, "pvc! pv:Delete", "Deleted"},
		{"ephemeral, but taken over", state{deleting(ephemeral()), local("a")}, live, "pvc pv:Retain", canceled + " Retained"},
		{"ephemeral and live", state{ephemeral(), local("a")}, nil, "pvc pv:Delete", "Unverified"},

		{"the same owner", state{owned(claim(), "StatefulSet", "db"), local("a")}, state{owned(claim(), "StatefulSet", "db"), local("a")},
			"pvc pv:Delete", ""},
		{"an owner that was removed", state{owned(claim(), "StatefulSet", "db"), local("a")}, live, "pvc pv:Retain", "Retained"},
		{"an owner that is deleting it", state{owned(claim(), "StatefulSet", "db"), local("a")},
			state{deleting(owned(claim(), "StatefulSet", "db")), local("a")}, "pvc pv:Retain", "Retained"},
		{"a StatefulSet that scales down", state{owned(claim(), "Pod", "db"), local("a")}, nil, "pvc pv:Retain", "Unverified Retained"},
		{"an owner of the namespace", state{owned(namespace("shop"), "Tenant", "ann"), claim(), local("a")}, live, "pvc pv:Retain", "Retained"},
	})
}

func TestNoDeletionOfAVolumeIsRevived(t *testing.T) {
	unclaimed := with(local("a"), func(pv *corev1.PersistentVolume) { pv.Spec.ClaimRef = nil })
	otherClaim := with(claim(), func(c *corev1.PersistentVolumeClaim) { c.UID = "other" })
	checkRules(t, []ruleTest{
		{"with its claim", state{claim(), deleting(local("a"))}, state{claim(), local("a")}, "pvc pv:Delete", "DeletionCanceled"},
		{"released", state{local("a")}, state{reporting("a", trashed)}, "", "LeftOut"},
		{"released, with a namesake of its claim", state{otherClaim, local("a")}, nil, "pvc", "LeftOut"},
		{"a released image", state{sized(), record("a")}, nil, "", "LeftOut"},
		{"a Terminating record", state{retained(sized()), deleting(record("a"))}, state{record("a")}, "", "LeftOut"},
		{"released CSI", state{external()}, state{external()}, "pv:Retain", "Retained"},
		{"available", state{unclaimed}, state{unclaimed}, "pv:Delete", ""},
		{"available and Terminating", state{deleting(unclaimed.DeepCopy())}, state{unclaimed}, "", "LeftOut"},
		{"a pending record without its claim", state{pending(record("a"))}, state{record("a")}, "", "LeftOut"},
		{"a pending record whose node is not restored", state{unboundClaim(), pending(emptyRecord("a"))},
			state{claim(), sized(), record("c")}, "pvc", "LeftOut"},
		{"a pending record with its claim", state{unboundClaim(), pending(emptyRecord("a"))},
			state{claim(), sized(), record("a")}, "pvc record", ""},
	})
}

func TestACanceledDeletionLeavesNoTrace(t *testing.T) {
	shop := deleting(namespace("shop"))
	shop.Status.Phase = corev1.NamespaceTerminating
	shop.Status.Conditions = []corev1.NamespaceCondition{{Type: corev1.NamespaceContentRemaining}, {Type: "Other"}}
	doomed := deleting(claim())
	doomed.Finalizers = []string{metav1.FinalizerDeleteDependents, "example.com/mine"}
	view, _ := restore(t, state{shop, doomed, deleting(sized()), record("a")}, nil)

	o, _ := view.Get(keyOf(shop))
	got := o.Value.(*corev1.Namespace)
	wantStatus := corev1.NamespaceStatus{Phase: corev1.NamespaceActive, Conditions: []corev1.NamespaceCondition{{Type: "Other"}}}
	if !cmp.Equal(got.Status, wantStatus) || !slices.Contains(got.Spec.Finalizers, corev1.FinalizerKubernetes) {
		t.Errorf("the namespace is %+v", got)
	}
	finalizers := slices.Concat(volumeutil.Claim(view, "shop", claimName).Finalizers, volumeutil.Volume(view, volumeName).Finalizers)
	want := []string{"example.com/mine", "kubernetes.io/pvc-protection", "kubernetes.io/pv-protection", copies.Finalizer}
	if !slices.Equal(finalizers, want) {
		t.Errorf("the finalizers are %q, want %q", finalizers, want)
	}
}

func TestVolumeSnapshots(t *testing.T) {
	own := func() *kinds.CustomObject { return content(copies.Driver, "Delete") }
	foreign := func() *kinds.CustomObject { return content("disks.example.com", "Delete") }
	live := state{snapshot(), own(), snapshotRecord()}
	const all = "content:Delete snapshot record"
	checkRules(t, []ruleTest{
		{"unchanged", live, live, all, ""},
		{"Retain stays", live, state{content(copies.Driver, "Retain"), snapshotRecord()}, "content:Retain snapshot record", "Retained"},
		{"Terminating", state{deleting(snapshot()), deleting(own()), snapshotRecord()}, live, all, "DeletionCanceled DeletionCanceled"},
		{"a Terminating namespace", append(state{deleting(namespace("shop"))}, live...), live, all, "DeletionCanceled"},
		{"Terminating and gone", state{deleting(snapshot()), own(), snapshotRecord()}, state{}, "content:Delete snapshot! record", "WithoutData"},
		{"only the content is left", state{deleting(own()), snapshotRecord()}, live, "", "LeftOut LeftOut"},
		{"only a foreign content is left", state{deleting(foreign())}, state{foreign()}, "content!:Retain", "Retained"},
		{"an owner", state{owned(snapshot(), "Schedule", "s"), own(), snapshotRecord()}, live, "content:Retain snapshot record", "Retained"},
		{"newer", state{}, live, "", "Orphaned"},
		{"newer and foreign", state{}, state{snapshot(), foreign()}, "", "Orphaned"},
	})

	view, _ := restore(t, state{snapshot(), own()}, live)
	o, _ := view.Get(keyOf(own()))
	if status := fmt.Sprint(o.Value.(*kinds.CustomObject).Content()["status"]); status != "map[snapshotHandle:snapshot-daily]" {
		t.Errorf("a content that was taken since has the status %s, so it would be taken again", status)
	}
}

func TestAGoneOwnerDoesNotDeleteARescuedClaimAgain(t *testing.T) {
	view, _ := restore(t, state{deleting(owned(claim(), "StatefulSet", "db")), local("a")}, state{reporting("a", trashed)})
	if got := volumeutil.Claim(view, "shop", claimName); got.DeletionTimestamp != nil || len(got.OwnerReferences) > 0 {
		t.Errorf("the claim is %+v", got.ObjectMeta)
	}
}

func TestNoEmptyVolumeReplacesData(t *testing.T) {
	made := func(v fsm.View) any { return volumeutil.Volume(v, volumeName).Annotations[localvolume.MadeAnnotation] }
	spec := func(v fsm.View) any { return volumeutil.Record(v, volumeName).Spec }
	annotation := func(key string) func(fsm.View) any {
		return func(v fsm.View) any { return volumeutil.Claim(v, "shop", claimName).Annotations[key] }
	}
	dataOnNode := annotation(volumedata.DataOnNodeAnnotation)
	incomplete := annotation(transfer.IncompleteAnnotation)
	importing := func() *corev1.PersistentVolumeClaim { return annotated(claim(), transfer.IncompleteAnnotation, "true") }
	request := annotation(volumebackup.RestoreAnnotation)
	awaitedNodes := annotation(volumebackup.WaitForNodesAnnotation)
	restoring := annotated(annotated(importing(), volumebackup.RestoreAnnotation, "{}"), volumebackup.WaitForNodesAnnotation, "3")
	empty := state{claim(), sized(), emptyRecord("a")}
	fromReport := record("a").Spec
	fromReport.Capacity = image.Image.Capacity
	fromReport.Copies[0].Size = image.Image.Size
	for _, test := range []struct {
		name            string
		backup, present state
		get             func(fsm.View) any
		want            any
	}{
		{"a directory that was created since", state{claim(), unmade("a")}, state{local("b")}, made, "true"},
		{"a reported directory", state{claim(), unmade("a")}, state{reporting("a", trashed)}, made, "true"},
		{"a directory that is still not created", state{claim(), unmade("a")}, state{unmade("a")}, made, ""},
		{"a directory without a cluster to ask", state{claim(), unmade("a")}, nil, made, "true"},
		{"a directory of another cluster", state{claim(), unmade("a")}, state{otherCluster()}, made, "true"},
		{"an ephemeral directory", state{owned(claim(), "Pod", "web"), unmade("a")}, nil, made, ""},
		{"a directory without a claim", state{retained(unmade("a"))}, nil, made, ""},
		{"an image that was filled since", empty, state{sized(), record("b")}, spec, record("b").Spec},
		{"a reported image", empty, state{reporting("b", image)}, spec, fromReport},
		{"an image that is being deleted", empty, state{deleting(record("b"))}, spec, record("a").Spec},
		{"an image that is still empty", empty, state{emptyRecord("b")}, spec, emptyRecord("a").Spec},
		{"an image that had data already", state{claim(), sized(), record("a")}, state{record("b")}, spec, record("a").Spec},
		{"a claim that was bound since", state{unboundClaim()}, state{claim(), sized(), record("b")}, dataOnNode, "b"},
		{"a claim with reported data", state{unboundClaim()}, state{reporting("a", directory)}, dataOnNode, "a"},
		{"a claim that has adopted data since", state{unboundClaim()}, state{with(local("b"), func(pv *corev1.PersistentVolume) { pv.Name = "older" })},
			dataOnNode, "b"},
		{"a claim without data", state{unboundClaim()}, state{unboundClaim()}, dataOnNode, ""},
		{"a bound claim", state{claim(), local("a")}, state{local("a")}, dataOnNode, ""},
		{"an import that began since", state{claim()}, state{importing()}, incomplete, "true"},
		{"an import that finished since", state{importing()}, state{claim()}, incomplete, ""},
		{"a restore that began since", state{claim()}, state{restoring}, request, "{}"},
		{"a restore that finished since", state{restoring}, state{claim()}, request, ""},
		{"a wait for nodes that began since", state{claim()}, state{restoring}, awaitedNodes, "3"},
		{"a wait for nodes that ended since", state{restoring}, state{importing()}, awaitedNodes, ""},
		{"an import into a namesake", state{importing()}, state{with(claim(), func(c *corev1.PersistentVolumeClaim) { c.UID = "x" })},
			incomplete, "true"},
	} {
		view, _ := restore(t, test.backup, test.present)
		if diff := cmp.Diff(test.want, test.get(view)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.name, diff)
		}
	}
}

func TestEffects(t *testing.T) {
	const adopt = "holt volume adopt pvc-web-db web-db -n shop"
	onA := state{claim(), local("a")}
	midMove := with(record("a"), func(r *copies.VolumeCopies) { r.Spec.BeginMove("b") })
	otherClaim := with(claim(), func(c *corev1.PersistentVolumeClaim) { c.Name = "other" })
	boundElsewhere := with(claim(), func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName = "older" })
	for _, test := range []struct {
		name            string
		backup, present state
		want            string
	}{
		{"newer", state{}, onA, "Orphaned [a] " + adopt + " --node a"},
		{"newer than its namesake", state{boundElsewhere}, onA, "Orphaned [a] " + adopt + " --node a --replace"},
		{"newer and replicated", state{}, state{claim(), sized(), record("a", "b")}, "Orphaned [a b] " + adopt},
		{"newer at a CSI driver", state{}, state{claim(), external()}, "Orphaned [] "},
		{"released in the backup", state{retained(local("a"))}, onA, "Orphaned [a] " + adopt + " --node a"},
		{"moved", onA, state{claim(), local("b")}, "Misplaced [b] " + adopt + " --node b"},
		{"moved, with data left behind", onA, state{claim(), local("b"), reporting("a", directory)}, "Misplaced [b] " + adopt + " --node b"},
		{"saved during a move", state{claim(), sized(), midMove}, state{claim(), sized(), record("b")}, "Misplaced [b] " + adopt + " --node b"},
		{"a replaced replica", state{claim(), sized(), record("a", "b")}, state{claim(), sized(), record("a", "c")}, "Misplaced [a c] " + adopt},
		{"adopted by another claim", onA, state{otherClaim, with(local("a"), func(pv *corev1.PersistentVolume) {
			pv.Spec.ClaimRef = volumeutil.Reference(otherClaim)
		})}, "Reassigned [a] "},
		{"erased", onA, state{}, "WithoutData [a] holt volume import web-db FILE -n shop"},
		{"missing", onA, state{claim(), local("a"), node("a", volumedata.Report{Missing: []string{volumeName}})},
			"WithoutData [a] holt volume import web-db FILE -n shop"},
		{"erased at a CSI driver", state{claim(), external()}, state{}, "WithoutData [] "},
		{"trashed", onA, state{reporting("a", trashed)}, "FromTrash [a] "},
		{"left out", state{local("a")}, state{reporting("b", trashed)}, "LeftOut [b] " + adopt + " --node b"},
	} {
		_, result := restore(t, test.backup, test.present)
		if len(result.Plan.Effects) != 1 {
			t.Errorf("%s: %+v", test.name, result.Plan.Effects)
			continue
		}
		e := result.Plan.Effects[0]
		got := fmt.Sprint(e.Kind, " ", e.Nodes, " ", e.Command)
		if got != test.want || e.Namespace != "shop" || e.Claim != claimName || e.Volume != volumeName {
			t.Errorf("%s: %+v, want %s", test.name, e, test.want)
		}
	}
}

func TestTheOrphansOfOneClaimAreRanked(t *testing.T) {
	replaced := with(retained(local("b")), func(pv *corev1.PersistentVolume) {
		pv.Name = "older"
		pv.Status = corev1.PersistentVolumeStatus{Phase: corev1.VolumeReleased, LastPhaseTransitionTime: new(metav1.NewTime(now.AddDate(0, 0, -1)))}
	})
	_, result := restore(t, state{}, state{claim(), local("a"), replaced})
	var got []string
	for _, e := range result.Plan.Effects {
		got = append(got, e.Volume+": "+e.Note)
	}
	want := []string{volumeName + ": used last of 2 candidates for its PVC", "older: OLDER, and one of 2 candidates for its PVC"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReports(t *testing.T) {
	old := node("a", volumedata.Report{Missing: []string{"old"}})
	usedUntilNow := directory
	usedUntilNow.Claimed = now
	unlabeled := volumedata.Data{Volume: volumeName, Kind: transfer.Directory}
	for _, test := range []struct {
		name            string
		backup, present state
		want            *volumedata.Report // of node a
	}{
		{"the present report", state{old}, state{reporting("a", trashed)}, &volumedata.Report{Data: []volumedata.Data{trashed}}},
		{"an agent that does not report", state{old}, state{silentNode("a")}, nil},
		{"no cluster", state{old}, nil, &volumedata.Report{Missing: []string{"old"}}},
		{"no cluster and no report", state{silentNode("a")}, nil, nil},
		{"no cluster and a released volume", state{local("a")}, nil, &volumedata.Report{Data: []volumedata.Data{directory}}},
		{"orphaned on a node that is down", state{}, state{downNode("a"), claim(), local("a")}, &volumedata.Report{Data: []volumedata.Data{usedUntilNow}}},
		{"adopted since the report", state{}, state{reporting("a", unlabeled), claim(), local("a")}, &volumedata.Report{Data: []volumedata.Data{usedUntilNow}}},
		{"adopted in the backup too", state{claim(), local("a")}, state{reporting("a", unlabeled), claim(), local("a")}, &volumedata.Report{}},
		{"being deleted", state{}, state{reporting("a", trashed), deleting(local("a"))}, &volumedata.Report{Data: []volumedata.Data{trashed}}},
		{"moved here", state{claim(), local("b")}, state{claim(), local("a")}, &volumedata.Report{Data: []volumedata.Data{usedUntilNow}}},
		{"moved away", state{claim(), local("a")}, state{claim(), local("b")}, &volumedata.Report{Missing: []string{volumeName}}},
		{"in place", state{claim(), local("a")}, state{claim(), local("a")}, &volumedata.Report{}},
	} {
		view, _ := restore(t, test.backup, test.present)
		var got *volumedata.Report
		if report, reported := volumedata.ReportOf(volumeutil.Node(view, "a")); reported {
			got = &report
		}
		if test.want != nil {
			test.want.Restored = now
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.name, diff)
		}
	}

	_, result := restore(t, state{}, state{downNode("a"), silentNode("c")})
	if !slices.Equal(result.Plan.UnreportedNodes, []string{"a", "c"}) {
		t.Errorf("the nodes that cannot report are %q", result.Plan.UnreportedNodes)
	}
}

func TestNothingChangesWithoutAReason(t *testing.T) {
	same := state{silentNode("a"), silentNode("b"), claim(), sized(), record("a", "b"), snapshot(), content(copies.Driver, "Delete"), snapshotRecord()}
	_, result := restore(t, same, same)
	if len(result.Changes) > 0 || len(result.Plan.Effects) > 0 {
		t.Errorf("%+v", result)
	}
}

func TestThePlanFitsIntoAForwardedAnswer(t *testing.T) {
	const volumes = 5000
	var present state
	for i := range volumes {
		present = append(present, with(local("a"), func(pv *corev1.PersistentVolume) { pv.Name = fmt.Sprintf("pvc-%036d", i) }))
	}
	view, result := restore(t, state{}, present)
	encoded, err := json.Marshal(result.Plan)
	testkit.Must(t, err)
	omitted := result.Plan.Omitted[holtapi.EffectOrphaned]
	if len(encoded) >= 1<<20 || omitted == 0 || len(result.Plan.Effects)+omitted != volumes {
		t.Errorf("%d bytes for %d effects, and %d are omitted", len(encoded), len(result.Plan.Effects), omitted)
	}
	if report, _ := volumedata.ReportOf(volumeutil.Node(view, "a")); len(report.Data)+report.Omitted != volumes {
		t.Errorf("the report lists %d volumes and omits %d", len(report.Data), report.Omitted)
	}
}

func TestAnUndecodableObjectIsAnError(t *testing.T) {
	if _, err := amend.Backup(map[fsm.Key][]byte{keyOf(claim()): []byte("garbage")}, nil, amend.Options{}, now); err == nil {
		t.Error("it was taken for absent")
	}
}
