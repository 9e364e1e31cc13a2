package replicated

import (
	"testing"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/contract/copies"
)

func TestABackupDoesNotMakeTheLeaderWait(t *testing.T) {
	spec := copies.Spec{
		Mirror: &copies.Mirror{Primary: "a"},
		Copies: []copies.Copy{{Node: "a", State: copies.Current}, {Node: "b", State: copies.Current}},
	}
	kernel := drbd.Status{Connection: drbd.Connected, Disk: drbd.UpToDate, PeerDisk: drbd.UpToDate}
	v := view{node: "a", spec: &spec, kernel: kernel, met: true, usedHere: true, onlyBorrowed: true}
	spec = v.report()
	if command := v.command(); command != drbd.Promote {
		t.Fatalf("the command for a borrowed volume is %q", command)
	}
	v.kernel.Primary = true
	spec = v.report()
	if command := v.command(); spec.Mirror.InUse || command != "" {
		t.Errorf("after the promotion, InUse is %t and the command is %q", spec.Mirror.InUse, command)
	}
	v.onlyBorrowed = false
	if !v.report().Mirror.InUse {
		t.Error("a pod that joins the backup does not set InUse")
	}
}
