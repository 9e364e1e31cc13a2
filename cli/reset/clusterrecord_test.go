package reset

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/clusterrecord"
	"github.com/holt-project/holt/internal/testkit"
)

func TestTheClusterRecordIsDeleted(t *testing.T) {
	record := filepath.Join(t.TempDir(), clusterrecord.Name)
	t.Setenv(clusterrecord.Variable, record)
	testkit.Must(t, clusterrecord.Record{Cluster: "abc"}.Write(record))
	var p plan
	planClusterRecord(&p, machine.Role{})
	if !p.lists(record) || !machine.Exists(record) {
		t.Fatalf("planning must list the record and leave it alone; the steps are %+v", p.steps)
	}
	testkit.Must(t, p.execute(t.Context(), Options{Yes: true, Out: io.Discard}, ""))
	if machine.Exists(record) {
		t.Error("the record is left")
	}

	var repeated plan
	planClusterRecord(&repeated, machine.Role{})
	if len(repeated.steps) > 0 {
		t.Errorf("a second reset has the steps %+v", repeated.steps)
	}
}
