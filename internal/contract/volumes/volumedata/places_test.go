package volumedata

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func minutesAgo(n int) time.Time { return noon.Add(-time.Duration(n) * time.Minute) }

func deletedAt(volume string, at time.Time) Data {
	data := directory(volume)
	data.Deleted = at
	data.Expires = at.Add(DefaultKeep)
	return data
}

func hourOld() *corev1.Namespace {
	return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{UID: "present", CreationTimestamp: metav1.NewTime(minutesAgo(60))}}
}

// shop returns an hour-old namespace whose claim db has the volume v on node a, with a backup from this time.
func shop(backedUp time.Time, others ...Volume) Surroundings {
	claim := &corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "v"}}
	return Surroundings{
		Now:   noon,
		Claim: func(string, string) *corev1.PersistentVolumeClaim { return claim },
		Volume: func(name string) Volume {
			if name == "v" {
				return localOn("a")
			}
			return Volume{Name: name}
		},
		VolumesOf: func(string, string) []Volume { return others },
		Namespace: func(string) *corev1.Namespace { return hourOld() },
		Backup:    func(string, string) Backup { return Backup{Taken: backedUp} },
	}
}

func TestAVolumeThatARestoreOfTheStateHasOrphanedMayBeNewer(t *testing.T) {
	const adopt = "holt volume adopt later db -n shop"
	later := Found{Node: "b", Data: directory("later")}
	later.Claimed = minutesAgo(5)
	for _, isReady := range []bool{true, false} {
		disks := disksOf(Report{}, Report{}).In(shop(minutesAgo(9)))
		disks.ready["a"] = isReady
		if next, command := disks.Offer(later, "discard it", adopt); command != adopt+" --replace" || !strings.Contains(next, "NEWER") {
			t.Errorf("got %q and %q", next, command)
		}
	}
}

func TestAnOutageDoesNotLeadToAVolumeThatTheClaimGaveUp(t *testing.T) {
	empty := localOn("b")
	empty.Name = "empty"
	empty.PV.Status.Phase = corev1.VolumeReleased
	around := shop(minutesAgo(9), empty)
	const adopt = "holt volume adopt empty db -n shop"
	const restore = "holt volume restore db -n shop --in-place"

	healthy := disksOf(Report{}, Report{}).In(around)
	if _, command := healthy.Offer(empty.AsFound(), "attach it", adopt); command != adopt+" --replace" {
		t.Errorf("while the claim works, the command is %q", command)
	}
	down := disksOf(Report{}, Report{}).In(around)
	down.ready["a"] = false
	lost := disksOf(missing, Report{}).In(around)
	for want, disks := range map[string]Disks{"its own volume v": down, "its backup (taken 9m ago)": lost} {
		if next, command := disks.Offer(empty.AsFound(), "attach it", adopt); command != "" || !strings.Contains(next, want) {
			t.Errorf("got %q and %q, want %q and no command", next, command, want)
		}
	}
	if got := down.Health(localOn("a")); got.Command != "" || !strings.HasSuffix(got.Next, restore) {
		t.Errorf("while the node is down: %+v", got)
	}
	if got := lost.Health(localOn("a")); got.Command != restore || !strings.Contains(got.Next, "9m ago") {
		t.Errorf("once the data is lost: %+v", got)
	}
}

func TestTrashWithoutItsNamespaceIsAdopted(t *testing.T) {
	const adopt = "holt volume adopt old db -n shop --node a"
	found := Found{Node: "a", Data: deletedAt("old", minutesAgo(5))}
	around := Surroundings{Namespace: func(string) *corev1.Namespace { return nil }}
	if next, command := disksOf().In(around).Offer(found, "", adopt); command != adopt || !strings.Contains(next, "create namespace shop") {
		t.Errorf("got %q and %q", next, command)
	}
	around.Trashed = func(string) ([]string, bool) { return []string{"old"}, true }
	if _, command := disksOf().In(around).Offer(found, "", adopt); command != "holt namespace restore shop" {
		t.Errorf("with the namespace in the trash, got %q", command)
	}
}

func TestWhereTheDataOfADeletedClaimIs(t *testing.T) {
	discarded := deletedAt("discarded", minutesAgo(1))
	discarded.Discarded = true
	discarded.Claimed = minutesAgo(50)
	ofUnknownAge := discarded
	ofUnknownAge.Claimed = time.Time{}
	deletedLate := deletedAt("late", minutesAgo(60).Add(2*time.Second))
	deletedLate.Claimed = minutesAgo(90)
	earlier := deletedAt("earlier", minutesAgo(61))
	all := []Data{discarded, earlier, deletedAt("old", minutesAgo(30)), deletedAt("recent", minutesAgo(5))}
	for name, c := range map[string]struct {
		data                      []Data
		isTenant, namespaceIsGone bool
		volumes, command          string
	}{
		"an administrator":             {all, false, false, "recent old earlier discarded", "holt volume adopt recent db -n shop --node a"},
		"a tenant":                     {all, true, false, "recent old discarded", "holt volume adopt recent db -n shop --node a"},
		"only earlier data":            {[]Data{earlier}, true, false, "", ""},
		"perhaps earlier data":         {[]Data{ofUnknownAge, deletedLate}, true, false, "", ""},
		"not in the namespace's trash": {all[2:3], false, true, "old", "holt volume adopt old db -n shop --node a"},
		"a deleted namespace":          {all[2:], false, true, "recent old", "holt namespace restore shop"},
		"a tenant of that former":      {all, true, true, "", ""},
	} {
		namespace := hourOld()
		if c.namespaceIsGone {
			namespace.DeletionTimestamp = &metav1.Time{Time: noon}
		}
		around := Surroundings{Now: noon, HidesEarlier: c.isTenant,
			Trashed:   func(string) ([]string, bool) { return []string{"recent"}, true },
			Namespace: func(string) *corev1.Namespace { return namespace }}
		places := disksOf(Report{Data: c.data}).In(around).Locate("shop", "db")
		var volumes []string
		for _, p := range places {
			volumes = append(volumes, p.Volume)
		}
		if best, _ := places.Fallback(); strings.Join(volumes, " ") != c.volumes || best.Command != c.command {
			t.Errorf("%s: got %q and %q", name, volumes, best.Command)
		}
	}
}

func TestATenantSeesTheDataOfItsOwnNamespaceWhateverTheClocksSay(t *testing.T) {
	restored := hourOld()
	restored.Annotations = map[string]string{restorejournal.RestoredFromAnnotation: "earlier"}
	for name, c := range map[string]struct {
		namespace        *corev1.Namespace
		uid              types.UID
		claimed, deleted int // minutes ago, by the node's clock
		isVisible        bool
	}{
		"created again, and the node is ahead":  {hourOld(), "earlier", 55, 50, false},
		"created again, and the node is behind": {hourOld(), "present", 70, 65, true},
		"restored":                              {restored, "earlier", 90, 80, true},
		"restored from another one":             {restored, "other", 55, 50, false},
	} {
		data := deletedAt("old", minutesAgo(c.deleted))
		data.Claimed = minutesAgo(c.claimed)
		data.NamespaceUID = c.uid
		around := Surroundings{HidesEarlier: true, Namespace: func(string) *corev1.Namespace { return c.namespace }}
		if places := disksOf(Report{Data: []Data{data}}).In(around).Locate("shop", "db"); (len(places) > 0) != c.isVisible {
			t.Errorf("%s: got %+v", name, places)
		}
	}
}
