package amend_test

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

func TestNoPodGetsAnOutdatedCopy(t *testing.T) {
	onA := state{claim(), local("a")}
	marked := state{claim(), annotated(local("a"), volumedata.LastUsedOnAnnotation, "b"), reporting("b", directory)}
	deletedOnB := state{reporting("a", directory), reporting("b", trashed)}
	outdated := trashed
	outdated.Outdated = true
	claimedAt := func(second int64) volumedata.Data {
		data := directory
		data.Claimed = time.Unix(second, 0)
		return data
	}
	unclaimedOnBoth := state{reporting("a", claimedAt(1)), reporting("b", claimedAt(2))}
	missingOnA := node("a", volumedata.Report{Missing: []string{volumeName}})
	for _, test := range []struct {
		name            string
		backup, present state
		want            string
	}{
		{"moved from a node that is down", onA, state{claim(), local("b"), downNode("a")}, "b"},
		{"moved, with data left behind", onA, state{claim(), local("b"), reporting("a", directory)}, "b"},
		{"a disk image", state{claim(), sized(), record("a")}, state{claim(), sized(), record("b")}, "b"},
		{"moved and deleted", onA, state{reporting("b", trashed)}, "b"},
		{"moved and deleted, with data left behind", onA, deletedOnB, "b"},
		{"deleted there, with data left behind", state{claim(), local("b")}, deletedOnB, ""},
		{"deleted while it pointed to the old copy", onA, state{reporting("a", outdated), reporting("b", directory)}, "b"},
		{"moved, and orphaned by another restore", onA, unclaimedOnBoth, "b"},
		{"in place, and orphaned by another restore", state{claim(), local("b")}, unclaimedOnBoth, ""},
		{"moved from a node that is down, and orphaned", onA, state{downNode("a"), reporting("b", directory)}, "b"},
		{"restored twice", onA, marked, "b"},
		{"undone", state{claim(), local("b")}, marked, ""},
		{"the old copy was chosen since", marked, onA, ""},
		{"no cluster", marked, nil, "b"},
		{"in place, but not mounted", onA, state{claim(), local("a"), missingOnA, reporting("b", directory)}, ""},
		{"replicated", state{claim(), sized(), record("a", "b")}, state{claim(), sized(), record("a", "c")}, ""},
	} {
		view, _ := restore(t, test.backup, test.present)
		if got := volumeutil.RecordsNamed(view, volumeName).LastUsedOn(); got != test.want {
			t.Errorf("%s: last used on %q, want %q", test.name, got, test.want)
		}
	}
	for name, present := range map[string]state{"a second restore": marked, "a restore after a deletion": deletedOnB,
		"a restore of an orphan": unclaimedOnBoth} {
		_, result := restore(t, onA, present)
		if kindsOf(result) != "Misplaced" {
			t.Errorf("%s has the effects %+v", name, result.Plan.Effects)
		}
	}
}

func TestARefilledClaimIsLedToItsNewVolume(t *testing.T) {
	refilled := with(claim(), func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName = "newer" })
	newer := with(local("b"), func(pv *corev1.PersistentVolume) { pv.Name = "newer" })
	_, result := restore(t, state{claim(), local("a")}, state{refilled, newer})
	advisesAdoption := func(e holtapi.RestoreEffect) bool {
		return e.Kind == holtapi.EffectWithoutData && e.Command == "holt volume adopt newer web-db -n shop --node b --replace"
	}
	if !slices.ContainsFunc(result.Plan.Effects, advisesAdoption) {
		t.Errorf("got %+v", result.Plan.Effects)
	}
}
