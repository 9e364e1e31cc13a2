package disk

import (
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit"
)

// Raft and a change of the key write snapshots at the same time. Each finished snapshot removes the older ones.
func TestSnapshotsThatOvertakeEachOther(t *testing.T) {
	store, err := openSnapshots(t.TempDir(), hclog.NewNullLogger())
	testkit.Must(t, err)
	write := func(index uint64) {
		sink, err := store.Create(raft.SnapshotVersionMax, index, 1, raft.Configuration{}, 1, nil)
		if err == nil {
			err = sink.Close()
		}
		if err == nil {
			_, err = store.List()
		}
		if err != nil {
			t.Errorf("snapshot %d: %v", index, err)
		}
	}
	for _, index := range []uint64{2, 3, 1} {
		write(index)
	}
	var writers sync.WaitGroup
	for index := range uint64(20) {
		writers.Go(func() { write(4 + index) })
	}
	writers.Wait()
	if list, err := store.List(); err != nil || len(list) != snapshotsKept || list[0].Index != 23 {
		t.Errorf("%v, %v; want the newest snapshots", list, err)
	}
}
