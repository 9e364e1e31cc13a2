package backup

import (
	"context"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
)

// leaveRoom sets the headroom so that the shadow copies can take this many more bytes.
func (f *fixture) leaveRoom(bytes int64) {
	testkit.Must(f.t, os.MkdirAll(f.Dir, 0o700))
	room, margin, err := f.shadows.room()
	testkit.Must(f.t, err)
	f.headroom.Add(room - margin - bytes)
}

// leaveCopy creates a volume, and leaves the shadow copy of a backup that has failed before restic has run.
func (f *fixture) leaveCopy(name string, size int) {
	f.write(name+"/file", randomBytes(size))
	f.pods.all = []*corev1.Pod{newPod("db", nil, name)}
	f.pods.pauseErr = pods.ErrPauseTooLong
	wantFailure(f.t, f.tryBackUp(name), volumebackup.CauseCostly, "to be captured in a pause")
}

func (f *fixture) shadowNames() (names []string) {
	for _, one := range f.shadows.list() {
		names = append(names, one.volume)
	}
	slices.Sort(names)
	return names
}

func (f *fixture) wantShadows(want ...string) {
	f.t.Helper()
	if got := f.shadowNames(); !slices.Equal(got, want) {
		f.t.Fatalf("the shadow copies are %q, want %q", got, want)
	}
}

func TestABackupWithoutRoomFreesItsSpace(t *testing.T) {
	f := newFixture(t, newDisk(t, diskimage.Ext4, 96*mib))
	for _, name := range []string{"data/1", "data/2", "data/3"} {
		f.write(name, randomBytes(10*mib))
	}
	f.leaveRoom(20 * mib)
	wantFailure(t, f.tryBackUp("data"), volumebackup.CauseCostly, "node a has no room", "only 20 MiB", "MiB must stay free",
		volumebackup.CommandAnnotation)
	f.wantShadows()
	if len(f.pods.limits) > 0 {
		t.Error("the pods were paused in vain")
	}
}

func TestABackupTakesTheRoomOfIdleCopies(t *testing.T) {
	f := newFixture(t, newDisk(t, diskimage.Ext4, 96*mib))
	f.leaveCopy("idle", 10*mib)
	f.leaveRoom(12 * mib)
	f.leaveCopy("data", mib)
	f.wantShadows("data")
}

func TestAJobStopsWhenOthersFillTheDisk(t *testing.T) {
	f := newFixture(t, newDisk(t, diskimage.Ext4, 64*mib))
	f.write("data/file", []byte("text"))
	f.pods.afterPause = func() {
		f.leaveRoom(-10 * mib)
		f.shadows.trim(f.shadows.list())
	}
	wantFailure(t, f.tryBackUp("data"), volumebackup.CauseCostly, "node a has no room")
	f.wantShadows()
}

func TestShadowCopiesAreTrimmed(t *testing.T) {
	f := newFixture(t, newDisk(t, diskimage.Ext4, 96*mib))
	f.leaveCopy("large", 8*mib)
	for _, name := range []string{"small", "deleted", "forgotten"} {
		f.leaveCopy(name, mib)
	}
	f.shadows.measure(t.Context())
	f.shadows.trim(f.shadows.list())
	f.wantShadows("deleted", "forgotten", "large", "small")

	f.shadows.HasVolume = func(name string) bool { return name != "deleted" }
	longAgo := time.Now().Add(-maxIdle - time.Hour)
	testkit.Must(t, os.Chtimes(f.shadows.dirOf("forgotten"), longAgo, longAgo))
	f.shadows.trim(f.shadows.list())
	f.wantShadows("large", "small")

	// This job fails too, so the size has to be measured again.
	f.leaveCopy("large", 12*mib)
	f.leaveRoom(11 * mib)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { f.Run(ctx) })
	testkit.Await(t, "a copy is removed", func() bool { return len(f.shadowNames()) < 2 })
	cancel()
	running.Wait()
	f.wantShadows("small")
}
