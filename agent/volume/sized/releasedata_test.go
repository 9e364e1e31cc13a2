package sized_test

import (
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/agent/volume/sized/sizedtest"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

func TestDiskImageOfEachRelease(t *testing.T) {
	releasedata.EachApp(t, func(t *testing.T, dir string) {
		record := releasedata.Read[[]copies.VolumeCopies](t, dir, "volumes.json")[0]
		record.Spec.Copies[0].Node = here
		n := &node{T: t, Node: sizedtest.New(t, filepath.Join(dir, "agent"))}
		n.Create(record.Name, record.Spec)
		n.Start(true)
		volume := filepath.Dir(n.use("a", record.Name))
		n.wantText(filepath.Join(volume, "note"), releasedata.Note)
	})
}
