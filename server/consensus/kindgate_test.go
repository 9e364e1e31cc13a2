package consensus_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
)

// widgets is a kind that only upgraded servers know.
const widgets = "widgets.example.org"

func createWidget(t *testing.T, name string) fsm.Op {
	op := create(t, name, "x")
	op.Resource = widgets
	return op
}

// upgrade restarts a server with a build that knows widgets.
func (c *cluster) upgrade(s *server) {
	c.t.Helper()
	c.stop(s)
	s.extraKinds = []string{widgets}
	c.start(s)
}

// startOld starts a server that does not know widgets, and asks the leader to add it as a non-voter.
func (c *cluster) startOld(name string) (*server, error) {
	s := &server{name: name, address: freshAddress(), dir: c.t.TempDir()}
	c.servers = append(c.servers, s)
	c.start(s)
	return s, c.leader().Join(c.ctx(), s.name, s.address)
}

// restoreFrom restores a backup of a cluster's present state.
func (c *cluster) restoreFrom(source *cluster) error {
	var backup bytes.Buffer
	if _, err := source.leader().store.View().Unstaged().WriteTo(&backup); err != nil {
		return err
	}
	if _, err := c.leader().ProposeCommand(c.ctx(), fsm.Stage{ID: "restore", Data: backup.Bytes()}); err != nil {
		return err
	}
	result, err := c.leader().ProposeCommand(c.ctx(), fsm.Replace{ID: "restore", Size: uint64(backup.Len())})
	return errors.Join(err, result.Err)
}

func wantError(t *testing.T, err, want error, text string) {
	t.Helper()
	if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %q with %q", err, want, text)
	}
}

func TestARecordedKindWaitsOnlyForMembersThatAnswer(t *testing.T) {
	c := newCluster(t, 1, func(cfg *consensus.Config) {
		cfg.KnownToAll = func(_ fsm.View, resource string) bool { return resource == widgets }
	})
	c.upgrade(c.servers[0])
	other, err := c.startOld("other")
	if err != nil {
		t.Fatal(err)
	}
	wantError(t, c.write(createWidget(t, "w"))[0].Err, consensus.ErrUnsupportedResource, "server other does not support")
	c.stop(other)
	if err := c.write(createWidget(t, "w"))[0].Err; err != nil {
		t.Errorf("while a member is down: %v", err)
	}
}

func TestNewKindWaitsForAllMembers(t *testing.T) {
	c := newCluster(t, 1, steady)
	c.upgrade(c.servers[0])
	old, err := c.startOld("old")
	if err != nil {
		t.Fatalf("an old server, while the kind is unused: %v", err)
	}
	results := c.write(create(t, "a", "x"), createWidget(t, "w"), create(t, "b", "x"))
	wantError(t, results[1].Err, consensus.ErrUnsupportedResource, "server old does not support "+widgets)
	if results[0].Object.Name != "a" || results[2].Object.Name != "b" {
		t.Errorf("the other ops: %+v", results)
	}
	other := newCluster(t, 1, steady)
	other.upgrade(other.servers[0])
	other.write(createWidget(t, "w"))
	wantError(t, c.restoreFrom(other), consensus.ErrUnsupportedResource, widgets)
	wantError(t, c.leader().Group().AllStore(c.ctx(), widgets), consensus.ErrUnsupportedResource, widgets)
	if err := c.restoreFrom(c); err != nil {
		t.Errorf("a backup without the new kind: %v", err)
	}
	c.sameDigest()

	c.stop(old)
	wantError(t, c.write(createWidget(t, "w"))[0].Err, consensus.ErrUnsupportedResource, "server old does not answer")
	old.extraKinds = []string{widgets}
	c.start(old)
	if err := c.write(createWidget(t, "w"))[0].Err; err != nil {
		t.Fatalf("after the upgrade: %v", err)
	}
	c.sameDigest()

	c.stop(old)
	c.upgrade(c.servers[0]) // a new term, without the memory of the agreement
	if err := c.write(createWidget(t, "second"))[0].Err; err != nil {
		t.Errorf("a kind in use, while a member is down: %v", err)
	}
}

func TestServerWithoutAKindInUseCannotJoin(t *testing.T) {
	c := newCluster(t, 1, func(c *consensus.Config) {
		steady(c)
		c.SnapshotTrailing = 1
	})
	first := c.servers[0]
	c.upgrade(first)
	c.write(createWidget(t, "w"))
	c.upgrade(first)
	old, err := c.startOld("old")
	wantError(t, err, consensus.ErrIncompatible, widgets+", which the cluster uses")

	c.write(fsm.Op{Verb: fsm.Delete, Resource: widgets, Namespace: "default", Name: "w"})
	wantError(t, first.Join(c.ctx(), old.name, old.address), consensus.ErrIncompatible, "which is still in the cluster's log")
	if members := first.Members(); len(members) != 1 {
		t.Errorf("members: %+v", members)
	}

	c.write(create(t, "later", "x"))
	if err := errors.Join(first.Snapshot(c.ctx()), first.Join(c.ctx(), old.name, old.address)); err != nil {
		t.Fatalf("after the log was compacted: %v", err)
	}
	c.sameDigest()
}

func TestReplacementMustReadTheState(t *testing.T) {
	c := newCluster(t, 1, steady)
	old := consensus.CapabilitiesOf(c.leader().store)
	c.upgrade(c.servers[0])
	check := c.leader().Group().CheckReplacement
	if err := check(old); err != nil {
		t.Errorf("while the kind is unused: %v", err)
	}
	c.write(createWidget(t, "w"))
	wantError(t, check(old), consensus.ErrIncompatible, widgets)
	next := consensus.CapabilitiesOf(c.leader().store)
	next.Log.Newest++
	wantError(t, check(next), consensus.ErrIncompatible, "it writes log format")
	next.Log.Oldest = next.Log.Newest
	wantError(t, check(next), consensus.ErrIncompatible, "it cannot read log format")
}

func TestAKindOfTheLastReleaseNeedsNoAgreement(t *testing.T) {
	c := newCluster(t, 1, steady)
	c.stop(c.servers[0])
	c.servers[0].extraKinds = []string{kinds.Definitions}
	c.start(c.servers[0])
	other, err := c.startOld("other")
	if err != nil {
		t.Fatal(err)
	}
	c.stop(other)
	definition := create(t, "d", "x")
	definition.Resource = kinds.Definitions
	if err := c.write(definition)[0].Err; err != nil {
		t.Errorf("the first CRD, while a member is down: %v", err)
	}
}

func TestAServerThatIsTooOldIsRejected(t *testing.T) {
	c := newCluster(t, 1, steady)
	other, err := c.startOld("other")
	if err != nil {
		t.Fatal(err)
	}
	leader := c.leader()
	if err := leader.Group().CheckReleases(c.ctx()); err != nil {
		t.Errorf("beside this build: %v", err)
	}
	c.stop(other)
	if err := leader.Group().CheckReleases(c.ctx()); err != nil {
		t.Errorf("beside a member that is down: %v", err)
	}

	c.start(other)
	other.ReportFeatures("fencing-witnesses", "object-staging", "key-rotation", "disk-images", "pod-ranges") // as v0.3.0 does
	wantError(t, leader.Join(c.ctx(), other.name, other.address), compat.ErrTooOld, compat.Advice)
	wantError(t, leader.Group().CheckReleases(c.ctx()), compat.ErrTooOld, "server other")
}
