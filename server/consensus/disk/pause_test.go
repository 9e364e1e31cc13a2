package disk_test

import (
	"os/exec"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/consensus/disk"
)

// pausingLog stops this process for four seconds during a write, and ends the write half a second later.
type pausingLog struct{ raft.LogStore }

func (pausingLog) StoreLogs([]*raft.Log) error {
	return exec.Command("sh", "-c", "kill -STOP $PPID; sleep 4; kill -CONT $PPID; sleep 0.5").Run()
}

func TestAPauseOfTheProcessIsNoHungDisk(t *testing.T) {
	testkit.Slow(t)
	guard := disk.NewGuard(disk.Storage{Log: pausingLog{}}, disk.Watch{
		Limits: func() (slow, dead time.Duration) { return time.Second, 2 * time.Second },
		Fatal:  func(err error) { t.Error(err) },
	})
	testkit.Must(t, guard.StoreLog(&raft.Log{Index: 1}))
}
