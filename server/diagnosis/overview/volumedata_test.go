package overview

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/clusterstatus"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

func reportingNode(name string, report volumedata.Report) string {
	return `nodes ` + name + ` metadata: {annotations: {` + volumedata.ReportAnnotation + `: '` + report.Encode() + `'}}, status: {` + isReady + `}`
}

func directory(volume string) volumedata.Data {
	return volumedata.Data{Volume: volume, Kind: transfer.Directory, Label: volumedata.Label{Namespace: "shop", Claim: "db", Bytes: 1 << 30}}
}

func TestUnclaimedDataIsOneWarningForEachNode(t *testing.T) {
	var many volumedata.Report
	for i := range 200 {
		many.Data = append(many.Data, directory(fmt.Sprintf("v%03d", i)))
	}
	for i := range many.Data {
		many.Data[i].Claim = "other" // so that pvc-1 is the only candidate for its claim
	}
	one := volumedata.Report{Data: []volumedata.Data{directory("pvc-1")}}
	wantProblems(t, input(cluster(t, reportingNode("a", one), reportingNode("b", many))),
		"warning node/a: has unclaimed data of volume pvc-1: data of PVC shop/db that no volume refers to $ holt volume adopt pvc-1 db -n shop --node a",
		"warning node/b: has unclaimed data of 200 volumes: v000, v001, v002, v003, v004, v005, v006, v007, v008, v009 and 190 more $ holt volume list")
}

func TestTheTrashIsNoProblem(t *testing.T) {
	deleted := directory("pvc-1")
	deleted.Deleted = now
	measured := deleted
	measured.Used = 5 << 30
	in := input(cluster(t,
		reportingNode("a", volumedata.Report{Data: []volumedata.Data{deleted}}),
		reportingNode("b", volumedata.Report{Data: []volumedata.Data{measured}})))
	wantProblems(t, in)
	if text := clusterstatus.Text(&Build(t.Context(), in).Overview, false); !strings.Contains(text, "Volume trash    1 deleted, 6.0 GiB in total") {
		t.Error(text)
	}
}

func TestARetainedDirectoryThatIsMissingIsAnError(t *testing.T) {
	const volume = `persistentvolumes v metadata: {annotations: {pv.kubernetes.io/provisioned-by: holt.dev/local, holt.dev/node: a}}, ` +
		`spec: {local: {path: /v}}, status: {phase: Released}`
	wantProblems(t, input(cluster(t, volume, reportingNode("a", volumedata.Report{}))))
	wantProblems(t, input(cluster(t, volume, reportingNode("a", volumedata.Report{Missing: []string{"v"}}))),
		"error persistentvolume/v: the volume is Unavailable")
}

func TestVolumesOfUnknownHealthAreCounted(t *testing.T) {
	objects := append(diskImage("db", `copies: [{node: a, state: Current}]`), reportingNode("a", volumedata.Report{Restored: now}))
	r := Build(t.Context(), input(cluster(t, objects...)))
	if text := clusterstatus.Text(&r.Overview, false); r.Errors > 0 || !strings.Contains(text, "Volumes         1 Unknown (not counting local ones);") {
		t.Error(text)
	}
}
