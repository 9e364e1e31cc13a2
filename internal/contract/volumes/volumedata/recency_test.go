package volumedata

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func minute(n int64) time.Time { return time.Unix(60*n, 0).UTC() }

func TestWhichDataWasUsedLast(t *testing.T) {
	deleted := func(at int64) Data { return Data{Deleted: minute(at), RecordDeleted: minute(at)} }
	unclaimed := func(at int64) Data { return Data{Unclaimed: minute(at)} }
	for name, c := range map[string]struct {
		data []Data
		want []Recency
	}{
		"alone":              {[]Data{deleted(1)}, []Recency{""}},
		"deleted twice":      {[]Data{deleted(1), deleted(2)}, []Recency{Older, UsedLast}},
		"in the same second": {[]Data{deleted(1), deleted(1)}, []Recency{Undecided, Undecided}},
		"a node was down":    {[]Data{{Deleted: minute(9), RecordDeleted: minute(1)}, deleted(2)}, []Recency{Older, UsedLast}},
		"a stale copy":       {[]Data{unclaimed(1), deleted(2)}, []Recency{Older, UsedLast}},
		"discarded later":    {[]Data{{Unclaimed: minute(1), Deleted: minute(9)}, deleted(2)}, []Recency{Older, UsedLast}},
		"retained and discarded later": {[]Data{{Label: Label{Released: minute(1)}, Deleted: minute(9), RecordDeleted: minute(9)}, deleted(2)},
			[]Recency{Older, UsedLast}},
		"an outdated copy was deleted": {[]Data{unclaimed(1), {Label: Label{Outdated: true}, Deleted: minute(2), RecordDeleted: minute(2)}},
			[]Recency{UsedLast, Older}},
		"noticed later":  {[]Data{unclaimed(3), deleted(2), deleted(1)}, []Recency{Undecided, Undecided, Older}},
		"both unclaimed": {[]Data{unclaimed(1), unclaimed(2)}, []Recency{Undecided, Undecided}},
		"no time":        {[]Data{{}, deleted(2)}, []Recency{Undecided, Undecided}},
	} {
		var found []Found
		for i, data := range c.data {
			data.Volume = "v"
			data.Claim = "db"
			found = append(found, Found{Node: string(rune('a' + i)), Data: data})
		}
		ranking := disksOf().Rank(found, nil)
		var got []Recency
		for _, f := range found {
			got = append(got, ranking.Of(f).Recency)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestReplicasAreOnePieceAndARetainedVolumeIsAnother(t *testing.T) {
	data := directory("mirrored")
	data.Image = &Image{Replica: true}
	data.Deleted = minute(1)
	replicas := []Found{{Node: "a", Data: data}, {Node: "b", Data: data}}
	if rank := disksOf().Rank(replicas, nil).Of(replicas[0]); rank != (Rank{}) {
		t.Errorf("got %+v", rank)
	}

	retained := localOn("a")
	retained.PV.Status = corev1.PersistentVolumeStatus{Phase: corev1.VolumeReleased, LastPhaseTransitionTime: new(metav1.NewTime(minute(2)))}
	rank := disksOf(Report{}).Rank(replicas, []Volume{retained}).Of(replicas[1])
	if !retained.Retained() || rank.Recency != Older || rank.Candidates != 2 {
		t.Errorf("got %+v", rank)
	}

	stored := imageOn(nil).Record
	stored.Annotations = map[string]string{LabelAnnotation: LabelOf(retained.PV).Encode()}
	if LabelOfRecord(stored) != LabelOf(retained.PV) {
		t.Error("the label changes when it is stored, so the leader would keep rewriting it")
	}

	retained.PV.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
	retained.PV.Annotations[DiscardedAnnotation] = "true"
	history := Data{Label: LabelOf(retained.PV), Deleted: minute(3)}.History()
	if history != "lost its PVC at 1970-01-01 00:02:00 UTC, and discarded at 1970-01-01 00:03:00 UTC" {
		t.Error(history)
	}
}

func TestWhatMayBeTheOnlyCopyIsNotOfferedForDiscarding(t *testing.T) {
	for name, change := range map[string]func(Disks){
		"not Ready":     func(d Disks) { d.ready["a"] = false },
		"no report":     func(d Disks) { delete(d.reports, "a") },
		"just restored": func(d Disks) { d.reports["a"] = restored },
	} {
		disks := disksOf(Report{}, hasData)
		change(disks)
		v := localOn("a")
		got := disks.Judge(v, disks.Unused(v)[0])
		adopts := strings.HasPrefix(got.Command, "holt volume adopt v db -n shop --node b")
		if !adopts || strings.Contains(got.Next, "discard") || !strings.Contains(got.Reason, "only copy") {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestTheRankingRespectsTheVolumeThatThePVCHas(t *testing.T) {
	deleted := func(volume, node string, at int64) Found {
		data := directory(volume)
		data.Deleted = minute(at)
		return Found{Node: node, Data: data}
	}
	outdated := deleted("w", "a", 9)
	outdated.Outdated = true
	bound := localOn("a")
	bound.PV.Status.Phase = corev1.VolumeBound
	marked := localOn("a")
	marked.PV.Annotations[LastUsedOnAnnotation] = "b"
	const hasV = "its PVC has volume v now, and this data is "
	for name, c := range map[string]struct {
		volumes []Volume
		unused  []Found
		want    []string
	}{
		"the PVC has another volume": {[]Volume{bound}, []Found{deleted("w", "a", 1), deleted("x", "a", 2)},
			[]string{hasV + "OLDER, and one of 2 other candidates", hasV + "the most recently used of 2 other candidates"}},
		"the data of its own volume": {[]Volume{bound}, []Found{deleted("v", "b", 1), deleted("w", "a", 2)}, []string{"", ""}},
		"a restore knows the node": {[]Volume{marked}, []Found{deleted("v", "b", 1), deleted("v", "c", 2)},
			[]string{"used last of 2 unused copies of this volume", "OLDER, and one of 2 unused copies of this volume"}},
		"an outdated copy beside another volume": {nil, []Found{outdated, deleted("x", "a", 2)}, []string{
			"OLDER, and one of 2 candidates for its PVC", "one of 2 candidates for its PVC, and it is UNKNOWN which of them was used last"}},
	} {
		ranking := disksOf(missing).Rank(c.unused, c.volumes)
		var got []string
		for _, f := range c.unused {
			got = append(got, ranking.Of(f).Remark())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
