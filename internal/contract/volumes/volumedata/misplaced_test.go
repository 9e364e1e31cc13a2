package volumedata

import (
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

func TestAMisplacedVolume(t *testing.T) {
	const adopt = "holt volume adopt v db -n shop --node "
	local := localOn("a")
	local.PV.Annotations[LastUsedOnAnnotation] = "b"
	image := imageOn(nil, copyOn("a", copies.Current))
	image.PV = localOn("").PV
	image.Record.Annotations = map[string]string{LastUsedOnAnnotation: "b"}
	for _, volume := range []Volume{local, image} {
		for name, c := range map[string]struct {
			disks   Disks
			unused  int
			command string
		}{
			"an old copy":        {disksOf(Report{}, hasData), 1, adopt + "b"},
			"an outdated report": {disksOf(hasData, hasData), 1, adopt + "b"},
			"a third copy":       {disksOf(missing, hasData, hasData), 2, adopt + "b"},
			"only the old copy":  {disksOf(Report{}, Report{}), 0, adopt + "a --replace"},
			"neither of the two": {disksOf(missing, Report{}), 0, "holt volume import db FILE -n shop"},
		} {
			got := c.disks.Health(volume)
			unused := c.disks.Unused(volume)
			if got.Health != copies.Unavailable || got.Command != c.command || c.disks.Usable(volume) || len(unused) != c.unused {
				t.Errorf("%s: %+v, with the unused data %+v", name, got, unused)
			}
			for _, found := range unused {
				if next := c.disks.Judge(volume, found).Next; strings.Contains(next, "discard") {
					t.Errorf("%s: the next step for node %s is %q", name, found.Node, next)
				}
			}
		}
	}
}

func TestOtherDataOfTheClaimComesBeforeAnImport(t *testing.T) {
	newer := directory("w")
	newer.Label = Label{Namespace: "shop", Claim: "db"}
	foreign := directory("x")
	foreign.Label = Label{Namespace: "bank", Claim: "db"}
	for want, data := range map[string][]Data{
		"holt volume adopt w db -n shop --node b --replace": {newer, foreign},
		"holt volume import db FILE -n shop":                {foreign},
	} {
		if got := disksOf(missing, Report{Data: data}).Health(localOn("a")); got.Command != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

func TestANodeThatIsDownMayHaveBeenRenamed(t *testing.T) {
	disks := disksOf(Report{}, hasData)
	disks.ready["a"] = false
	if next := disks.Health(localOn("a")).Next; strings.Contains(next, "only copy") || !strings.Contains(next, "renamed") {
		t.Errorf("got %q", next)
	}
}

func TestTheAdviceForALostVolumeMentionsOtherDataOfItsClaim(t *testing.T) {
	onB := Report{Data: []Data{directory("v")}}
	for _, refilled := range []bool{false, true} {
		onA := Report{Missing: []string{"v"}}
		if refilled {
			onA.Data = []Data{directory("refill")}
		}
		got := disksOf(onA, onB).Health(localOn("a"))
		if strings.Contains(got.Next, "volume refill on node a, which may be newer") != refilled {
			t.Errorf("refilled is %t, and the next step is %q", refilled, got.Next)
		}
	}
}
