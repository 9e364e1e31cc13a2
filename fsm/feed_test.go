package fsm_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
)

func followConfigMaps(t *testing.T, s *fsm.Store) *fsm.Feed {
	f := s.Follow([]string{"configmaps"}, 0)
	t.Cleanup(f.Close)
	return f
}

func TestAFeedDropsOnlyTheLargestNamespace(t *testing.T) {
	s := fsm.New(schema(), 0, fsm.EventBytes(1<<20))
	f := followConfigMaps(t, s)
	apply(t, s, create(cm("quiet", "a", "")), create(cm("busy", "a", "")))
	for i := range 50 {
		apply(t, s, update(cm("quiet", "a", fmt.Sprint(i))), update(large("busy", "a", 20<<10+i)))
	}
	b := f.Take()
	quiet := 0
	var last uint64
	for _, e := range b.Events {
		if e.Object.Revision <= last {
			t.Fatalf("revision %d follows %d", e.Object.Revision, last)
		}
		last = e.Object.Revision
		if e.Object.Namespace == "quiet" {
			quiet++
		}
	}
	if quiet != 51 || len(b.Dropped) != 1 || b.Dropped[fsm.Source{Namespace: "busy"}] == 0 || len(b.Incomplete) > 0 {
		t.Errorf("%d quiet events, dropped %v, incomplete %v", quiet, b.Dropped, b.Incomplete)
	}
	s.Forget(b.View.Revision())
	if b := f.Take(); len(b.Events) > 0 || len(b.Dropped) > 0 {
		t.Errorf("the next batch has %d events, and dropped %v", len(b.Events), b.Dropped)
	}
}

func TestAFeedSaysWhyItIsIncomplete(t *testing.T) {
	s := newStore()
	apply(t, s, create(cm("x", "a", "")))
	s.Forget(s.View().Revision())
	f := followConfigMaps(t, s)
	expect := func(when string, incomplete int, restored bool) {
		t.Helper()
		if b := f.Take(); len(b.Incomplete) != incomplete || b.Restored != restored {
			t.Errorf("%s: incomplete %v, restored %t", when, b.Incomplete, b.Restored)
		}
	}
	expect("after a late start", 1, false)
	var snapshot bytes.Buffer
	_, err := s.View().WriteTo(&snapshot)
	testkit.Must(t, err)
	testkit.Must(t, s.Restore(&snapshot))
	expect("after a snapshot", 1, false)
	testkit.Must(t, s.TreatAsBackup())
	expect("after a restore", 1, true)
	expect("afterward", 0, false)
}
