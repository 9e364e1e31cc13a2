package volumedata

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
)

func localOn(node string) Volume {
	pv := &corev1.PersistentVolume{}
	pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: node}
	pv.Spec.Local = &corev1.LocalVolumeSource{}
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: "db"}
	return Volume{Name: "v", PV: pv}
}

func imageOn(mirror *copies.Mirror, all ...copies.Copy) Volume {
	return Volume{Name: "v", Record: &copies.VolumeCopies{Spec: copies.Spec{Capacity: 1, Copies: all, Mirror: mirror}}}
}

func copyOn(node string, state copies.State) copies.Copy {
	return copies.Copy{Node: node, State: state, Size: 1}
}

// disksOf returns the Ready nodes a, b, c and so on, with these reports.
func disksOf(reports ...Report) Disks {
	var nodes []*corev1.Node
	for i, report := range reports {
		n := annotated(report.Encode())
		n.Name = string(rune('a' + i))
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		nodes = append(nodes, n)
	}
	return NewDisks(slices.Values(nodes))
}

var (
	missing  = Report{Missing: []string{"v"}}
	restored = Report{Restored: time.Unix(1, 0)}
	hasData  = Report{Data: []Data{directory("v")}}
	replica  = Report{Data: []Data{{Volume: "v", Kind: transfer.Image, Image: &Image{Replica: true}}}}
)

func TestHealth(t *testing.T) {
	a := copyOn("a", copies.Current)
	b := copyOn("b", copies.Current)
	snapshot := imageOn(nil, copyOn("old", copies.Current))
	snapshot.Record.Spec.Snapshot = true
	for name, c := range map[string]struct {
		volume  Volume
		disks   Disks
		health  copies.Health
		waits   bool
		command string
	}{
		"all agree":           {localOn("a"), disksOf(Report{}), copies.Healthy, false, ""},
		"missing":             {localOn("a"), disksOf(missing), copies.Unavailable, false, "holt volume import db FILE -n shop"},
		"node gone":           {localOn("old"), disksOf(Report{}), copies.Unavailable, false, "holt volume import db FILE -n shop --node NODE"},
		"moved":               {localOn("a"), disksOf(missing, hasData), copies.Unavailable, false, "holt volume adopt v db -n shop --node b"},
		"node renamed":        {localOn("old"), disksOf(hasData), copies.Unavailable, false, "holt volume adopt v db -n shop --node a"},
		"two candidates":      {localOn("old"), disksOf(hasData, hasData), copies.Unavailable, false, "holt volume adopt v db -n shop"},
		"a volume snapshot":   {snapshot, disksOf(hasData), copies.Unavailable, false, "holt volume adopt v --node a"},
		"reports outstanding": {localOn("a"), disksOf(missing, restored), copies.Unavailable, true, ""},
		"just restored":       {localOn("a"), disksOf(restored), Unknown, true, ""},
		"unreadable":          {localOn("a"), disksOf(Report{Problem: "I/O error"}), Unknown, false, ""},
		"one replica missing": {imageOn(&copies.Mirror{Primary: "a"}, a, b), disksOf(Report{}, missing), copies.Degraded, false, ""},
		"reconnecting": {imageOn(&copies.Mirror{Primary: "a", Restored: true}, a, b), disksOf(Report{}, Report{}, replica),
			copies.Unavailable, true, "holt volume adopt v CLAIM -n NAMESPACE"},
	} {
		got := c.disks.Health(c.volume)
		if got.Health != c.health || got.Command != c.command || got.ResolvesItself != c.waits || strings.HasPrefix(got.Next, "wait") != c.waits {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestOnlyAnOrdinaryClaimCanBeRefilled(t *testing.T) {
	snapshot := imageOn(nil, copyOn("a", copies.Current))
	snapshot.Record.Spec.Snapshot = true
	ephemeral := localOn("a")
	ephemeral.PV.Annotations[EphemeralAnnotation] = "true"
	retained := localOn("a")
	retained.PV.Status.Phase = corev1.VolumeReleased
	for step, volume := range map[string]Volume{"delete its VolumeSnapshot": snapshot, "delete the pod": ephemeral, "holt volume discard v": retained} {
		got := disksOf(missing).Health(volume)
		if got.Health != copies.Unavailable || got.Command != "" || !strings.Contains(got.Next, step) {
			t.Errorf("got %+v, want the step %q", got, step)
		}
	}
}

func TestUnusedData(t *testing.T) {
	trashed := directory("v")
	trashed.Deleted = time.Unix(1, 0)
	inTrash := Report{Data: []Data{trashed}}
	moving := localOn("a")
	moving.PV = localvolume.WithMove(moving.PV, localvolume.Move{From: "a", To: "b", Active: true})
	afterMove := imageOn(nil, copyOn("a", copies.Current), copyOn("b", copies.Retired))
	reconnecting := imageOn(&copies.Mirror{Primary: "a", Restored: true}, copyOn("a", copies.Current), copyOn("b", copies.Current))
	reconnecting.PV = localOn("").PV
	const adopt = "holt volume adopt v db -n shop --node "
	for name, c := range map[string]struct {
		volume Volume
		disks  Disks
		want   []string
	}{
		"no record":                  {Volume{Name: "v"}, disksOf(hasData), []string{"Unclaimed " + adopt + "a"}},
		"trash":                      {Volume{Name: "v"}, disksOf(inTrash), []string{"Trashed " + adopt + "a"}},
		"trash that a record needs":  {localOn("a"), disksOf(missing, inTrash), []string{"Unclaimed " + adopt + "b"}},
		"a report before its record": {localOn("a"), disksOf(hasData), nil},
		"a second copy":              {localOn("a"), disksOf(Report{}, hasData), []string{"Unclaimed " + adopt + "b --replace"}},
		"a discarded second copy":    {localOn("a"), disksOf(Report{}, inTrash), []string{"Trashed " + adopt + "b --replace"}},
		"a moved replica":            {reconnecting, disksOf(Report{}, missing, replica), []string{"Unclaimed holt volume adopt v db -n shop"}},
		"a move's target":            {moving, disksOf(Report{}, hasData), nil},
		"a lost move's target":       {moving, disksOf(missing, hasData), []string{"Unclaimed " + adopt + "b"}},
		"a retired copy":             {afterMove, disksOf(Report{}, hasData), nil},
		"a retired last copy":        {afterMove, disksOf(missing, hasData), []string{"Unclaimed " + adopt + "b"}},
	} {
		var got []string
		for _, found := range c.disks.Unused(c.volume) {
			verdict := c.disks.Judge(c.volume, found)
			got = append(got, string(verdict.Health)+" "+verdict.Command)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestACopysProblemStaysOnOneLine(t *testing.T) {
	c := copyOn("a", copies.Current)
	c.Problem = "full\n\tholt volume trash empty\x1b[2K"
	if reason := disksOf(Report{}).Health(imageOn(nil, c)).Reason; !strings.Contains(reason, "full") || strings.ContainsAny(reason, "\n\t\x1b") {
		t.Errorf("got %q", reason)
	}
}

func TestTheAdviceForADeadNodeLeadsToAnImport(t *testing.T) {
	replicated := imageOn(&copies.Mirror{Primary: "a"}, copyOn("a", copies.Current), copyOn("b", copies.Current))
	replicated.PV = localOn("").PV
	disks := disksOf(Report{}, Report{})
	disks.ready["a"] = false
	disks.ready["b"] = false
	for nodes, volume := range map[string]Volume{"a": localOn("a"), "a b": replicated} {
		want := "run kubectl delete node " + nodes + ", and then restore its backup with holt volume restore --in-place, or fill the PVC from an archive: holt volume import db FILE -n shop --node NODE"
		got := disks.Health(volume)
		if !strings.HasPrefix(got.Next, "start node a") || !strings.HasSuffix(got.Next, want) || got.Command != "" {
			t.Errorf("got %+v", got)
		}
	}
}

func TestTheAdviceForADeadNodeOffersNoDataOnThatNode(t *testing.T) {
	former := directory("former")
	former.Namespace = "shop"
	former.Claim = "db"
	hasFormer := Report{Data: []Data{former}}
	for want, disks := range map[string]Disks{
		"holt volume import db FILE":                   disksOf(hasFormer, Report{}),
		"holt volume adopt former db -n shop --node b": disksOf(Report{}, hasFormer),
	} {
		disks.ready["a"] = false
		next := disks.Health(localOn("a")).Next
		if !strings.Contains(next, want) {
			t.Errorf("got %q, want %q", next, want)
		}
	}
}
