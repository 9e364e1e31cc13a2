package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
)

// awaitFolderBelow waits until the files of a server take less than limit bytes.
func awaitFolderBelow(c *cluster, s *server, limit int64) {
	c.t.Helper()
	for ctx := c.ctx(); folderSize(s.dir) >= limit; c.anyChange(ctx) {
		if ctx.Err() != nil {
			c.t.Fatalf("the folder of %s has %d bytes, want fewer than %d", s.name, folderSize(s.dir), limit)
		}
	}
}

func folderSize(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil // the server has just removed the file
		}
		if info, err := e.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size
}

// The first process keeps the whole log, as in a data directory that v0.2.0 has left.
func TestLargeLogIsGivenBackWhileTheServerRuns(t *testing.T) {
	bounds := consensus.Bytes{Snapshot: 1 << 40, Trailing: 1 << 40}
	c := newCluster(t, 1, func(cfg *consensus.Config) { cfg.Bytes = bounds })
	s := c.servers[0]
	large := noise(500 << 10)
	c.write(create(t, "a", ""))
	rewrite := func(times int) {
		for i := range times {
			c.write(update(t, "a", fmt.Sprint(i, large)))
		}
	}
	rewrite(100)
	id := s.Status().ID
	c.stop(s)
	if size := folderSize(s.dir); size < 50e6 {
		t.Fatalf("the unbounded log has only %d bytes", size)
	}
	bounds = consensus.Bytes{Snapshot: 1 << 20, Trailing: 1 << 20}
	c.start(s)
	awaitFolderBelow(c, s, 20e6)
	rewrite(60)
	awaitFolderBelow(c, s, 40e6)
	digest := c.sameDigest()
	term := s.Status().Term
	c.stop(s)
	c.start(s)
	if st := s.Status(); c.sameDigest() != digest || st.ID != id || st.Term < term {
		t.Errorf("after a restart: %+v, want the digest %s, the ID %s and at least term %d", st, digest, id, term)
	}
}

func TestSnapshotsOfADeletedStateAreGivenBack(t *testing.T) {
	c := newCluster(t, 1, func(cfg *consensus.Config) {
		cfg.Bytes = consensus.Bytes{Snapshot: 64 << 10, Trailing: 1}
		cfg.SnapshotInterval = 50 * time.Millisecond
	})
	s := c.servers[0]
	var deletes []fsm.Op
	for i := range 8 {
		c.write(create(t, fmt.Sprint(i), noise(500<<10)))
		deletes = append(deletes, fsm.Op{Verb: fsm.Delete, Resource: "configmaps", Namespace: "default", Name: fmt.Sprint(i)})
	}
	if err := s.Snapshot(c.ctx()); err != nil {
		t.Fatal(err)
	}
	c.write(deletes...)
	awaitFolderBelow(c, &server{name: s.name, dir: filepath.Join(s.dir, "snapshots")}, 64<<10)
}

func TestCaughtUpOnce(t *testing.T) {
	c := newCluster(t, 2, nil)
	c.write(create(t, "a", "1"))
	first := c.servers[0]
	second := c.servers[1]
	c.sameDigest()
	c.kill(second)
	c.kill(first)
	c.start(first)
	now, cancel := context.WithCancel(t.Context())
	cancel()
	if err := first.CaughtUp(now); !errors.Is(err, consensus.ErrCatchingUp) || !strings.Contains(err.Error(), "is waiting for a leader") {
		t.Errorf("without a majority since the start: %v", err)
	}
	c.start(second)
	if err := first.CaughtUp(c.ctx()); err != nil || value(first.store, "a") != "1" {
		t.Errorf("with a majority: %v, and the value %q", err, value(first.store, "a"))
	}
	c.kill(second)
	if err := first.CaughtUp(now); err != nil {
		t.Errorf("after the loss of the majority: %v", err)
	}
}
