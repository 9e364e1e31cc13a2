package checkpoint_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/agent/devices/checkpoint"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/datadir/datadirtest"
	"github.com/holt-project/holt/internal/testkit"
)

func TestOnlyAReleaseSucceedsOnAFullDisk(t *testing.T) {
	dir := datadirtest.Disk(t)
	path := filepath.Join(dir, "devices.json")
	holder := ""
	file, err := checkpoint.Open(path, &holder)
	testkit.Must(t, err)
	holder = "pod"
	testkit.Must(t, file.Save())

	empty := datadirtest.Fill(t, dir)
	holder = ""
	testkit.Must(t, file.SaveRelease())
	if err := file.Save(); !datadir.IsFull(err) {
		t.Errorf("Save returned %v, want a full disk", err)
	}

	empty()
	testkit.Must(t, file.Save())
	if data, err := os.ReadFile(path); string(data) != `""` {
		t.Errorf("the file has %s (%v), want no holder", data, err)
	}
}
