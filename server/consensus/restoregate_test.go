package consensus_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
)

func TestNoOlderBuildWhileTheLogHasStagedObjects(t *testing.T) {
	c := newCluster(t, 1, func(c *consensus.Config) {
		steady(c)
		c.SnapshotTrailing = 1
	})
	leader := c.leader()
	this := consensus.CapabilitiesOf(leader.store)
	older := consensus.CapabilitiesOf(leader.store)
	older.Features = nil
	check := leader.Group().CheckReplacement
	c.write(create(t, "a", "x"))
	if err := errors.Join(leader.AllKnow(c.ctx(), consensus.ObjectStaging), c.restoreFrom(c), check(older)); err != nil {
		t.Fatalf("after a restore of bytes: %v", err)
	}
	var backup bytes.Buffer
	if _, err := leader.store.View().WriteTo(&backup); err != nil {
		t.Fatal(err)
	}
	propose := func(command fsm.Encoder) error {
		r, err := leader.ProposeCommand(c.ctx(), command)
		return errors.Join(err, r.Err)
	}
	count, err := fsm.SplitSnapshot(&backup, "r", 1, func(piece fsm.Stage, _ []string) error { return propose(piece) })
	if err := errors.Join(err, propose(fsm.Replace{ID: "r", Size: count}), check(this)); err != nil {
		t.Fatal(err)
	}
	wantError(t, check(older), consensus.ErrIncompatible, "a restore that is still in the cluster's log")
	c.write(create(t, "later", "x"))
	if err := errors.Join(leader.Snapshot(c.ctx()), check(older)); err != nil {
		t.Errorf("after the log was compacted: %v", err)
	}
	wantError(t, leader.Group().AllStore(c.ctx(), widgets), consensus.ErrUnsupportedResource, widgets)
}
