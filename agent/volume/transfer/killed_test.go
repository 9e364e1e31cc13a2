package transfer

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// killedDirEnv makes the test's program an agent that restores a volume in this directory, and dies at a failpoint.
const killedDirEnv = "HOLT_TEST_AGENT_DIR"

// killDuringRestore runs the calling test again in another process, whose restore of the text "backup" is killed at a point.
func (w *world) killDuringRestore(job volumebackup.RestoreJob, point failpoint.Point) {
	if dir := os.Getenv(killedDirEnv); dir != "" {
		w.a.Dir = dir
		pv := w.backup()
		pv.Spec.Local.Path = filepath.Join(dir, "v")
		w.restore(pv)
		w.Fatalf("the restore has returned %v", w.a.Restore(w.Context(), job, fakeSnapshot{text: "backup"}))
	}
	agent := exec.Command("/proc/self/exe", "-test.run="+w.Name())
	agent.Env = append(os.Environ(), killedDirEnv+"="+w.a.Dir, "HOLT_FAILPOINT="+string(point), "TMPDIR="+w.TempDir())
	if output, err := agent.CombinedOutput(); err == nil || err.Error() != "signal: killed" {
		w.Fatalf("the agent was not killed: %v\n%s", err, output)
	}
}

func TestAKilledRestoreIntoANewClaimContinues(t *testing.T) {
	testkit.RequireFailpoints(t)
	for _, point := range []failpoint.Point{failpoint.RestoreExtracted, failpoint.RestoreMarked, failpoint.RestoreSwapped} {
		t.Run(string(point), func(t *testing.T) {
			w := newWorld(t)
			file := filepath.Join(w.a.Dir, "v", "file")
			testkit.Must(t, os.Remove(file))
			w.setIncomplete("true")
			job := restoreJob(transfer.Directory, "1")
			w.killDuringRestore(job, point)

			w.settle(w.a)
			testkit.Must(t, w.a.Restore(t.Context(), job, fakeSnapshot{text: "backup"}))
			wantText(t, file, "backup")
		})
	}
}

func TestAKilledRestoreInPlaceLeavesTheOldDataOrTheNew(t *testing.T) {
	testkit.RequireFailpoints(t)
	for point, want := range map[failpoint.Point]string{failpoint.RestoreExtracted: "x", failpoint.RestoreSwapped: "backup"} {
		t.Run(string(point), func(t *testing.T) {
			w := newWorld(t)
			job := restoreJob(transfer.Directory, "1")
			job.InPlace = true
			w.killDuringRestore(job, point)

			w.settle(w.a)
			w.wantSettled()
			wantText(t, filepath.Join(w.a.Dir, "v", "file"), want)
			if point == failpoint.RestoreSwapped {
				w.wantReplaced("x")
			}
			if !w.write() {
				t.Error("no pod can use the volume")
			}
		})
	}
}
