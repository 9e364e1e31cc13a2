package fsm_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/fsm"
)

// narrowings each let a watch skip all objects but x/mine with the value 1.
var narrowings = map[string]func(*fsm.Store) (*fsm.Watch, error){
	"namespace": func(s *fsm.Store) (*fsm.Watch, error) { return s.Watch("configmaps", "x", s.View().Revision()) },
	"name": func(s *fsm.Store) (*fsm.Watch, error) {
		w, err := s.Watch("configmaps", "", s.View().Revision())
		w.OnlyName("mine")
		return w, err
	},
	"index": func(s *fsm.Store) (*fsm.Watch, error) {
		w, err := s.Watch("configmaps", "", s.View().Revision())
		w.OnlyIndexed("value", "1")
		return w, err
	},
}

// A watch that had to read the other events would get them, or would be cut off, because the log keeps only four.
func TestAWaitingWatchSkipsWhatDoesNotConcernIt(t *testing.T) {
	for name, narrow := range narrowings {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := fsm.New(schema(), 4)
				w, err := narrow(s)
				if err != nil {
					t.Fatal(err)
				}
				others := func() {
					synctest.Wait()
					for range 20 {
						apply(t, s, create(cm("y", fmt.Sprint(s.View().Revision()), "2")))
					}
				}
				for i, step := range []struct {
					op   fsm.Op
					want string
				}{
					{create(cm("x", "mine", "1")), "ADDED"}, {update(cm("x", "mine", "3")), "MODIFIED"}, // it leaves the index's value
					{update(cm("x", "mine", "1")), "MODIFIED"}, {remove(cm("x", "mine", "")), "DELETED"},
				} {
					go func() {
						others()
						apply(t, s, step.op)
					}()
					if diff := cmp.Diff([]string{fmt.Sprint(step.want, " mine ", 21*(i+1))}, take(t, w, 1)); diff != "" {
						t.Fatal(diff)
					}
				}
				ctx, cancel := context.WithCancel(t.Context())
				go func() {
					others()
					cancel()
				}()
				if _, err := w.Next(ctx); !errors.Is(err, context.Canceled) || w.Revision() != s.View().Revision() {
					t.Errorf("error %v, and a bookmark at %d of %d", err, w.Revision(), s.View().Revision())
				}
			})
		})
	}
}

// The first events are logged before any watch has used the index.
func TestAWatchThatIsBehindSkipsMostOtherEvents(t *testing.T) {
	const others = 1000
	s := fsm.New(schema(), 0)
	w := watch(t, s, "", 0)
	apply(t, s, create(cm("x", "early", "1")))
	w.OnlyIndexed("value", "1")
	for i := range others {
		apply(t, s, create(cm(fmt.Sprint("n", i), fmt.Sprint("other", i), fmt.Sprint("v", i))))
	}
	apply(t, s, update(cm("x", "early", "2")))
	events, err := w.Poll()
	if err != nil || len(events) < 2 || len(events) > others/4 {
		t.Fatalf("%d events: %v", len(events), err)
	}
	first := events[0].Object
	last := events[len(events)-1].Object
	if first.Name != "early" || last.Name != "early" {
		t.Errorf("the events go from %s to %s", first.Name, last.Name)
	}
}

func TestAChangeReachesThousandsOfWatchesWhileOthersLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 1500
		s := fsm.New(schema(), 0)
		leaving, leave := context.WithCancel(t.Context())
		var reached atomic.Int64
		for range each {
			stays := watch(t, s, "", 0)
			leaves := watch(t, s, "", 0)
			go func() { _, _ = leaves.Next(leaving) }()
			go func() {
				events, _ := stays.Next(t.Context())
				reached.Add(int64(len(events)))
			}()
		}
		synctest.Wait()
		apply(t, s, create(cm("x", "a", "1")))
		leave()
		synctest.Wait()
		if reached.Load() != each {
			t.Errorf("the change has reached %d of %d watches", reached.Load(), each)
		}
	})
}

func TestForget(t *testing.T) {
	s := newStore()
	apply(t, s, create(cm("x", "a", "1")), create(cm("x", "b", "1")), update(cm("x", "a", "2")))
	encode := func(name string) {
		o, _ := s.View().Get(fsm.Key{Resource: "configmaps", Namespace: "x", Name: name})
		_, _ = o.Encoded(func(fsm.Value) ([]byte, error) { return []byte("{}"), nil })
	}
	encode("a")
	encode("b")
	s.Forget(2)
	if _, err := s.Watch("configmaps", "", 1); !errors.Is(err, fsm.ErrCompacted) {
		t.Errorf("a watch from a forgotten revision: %v", err)
	}
	if diff := cmp.Diff([]string{"MODIFIED a 3"}, take(t, watch(t, s, "", 2), 1)); diff != "" {
		t.Error(diff)
	}
	encode("a")
	s.Forget(3)
	if stats := s.Stats(); stats.Events != 0 || stats.EventBytes != 0 || stats.Encodings != 1 {
		t.Errorf("left: %+v", stats)
	}
	idle(t, watch(t, s, "", 3))
}

// BenchmarkWriteBesideWatches has waiting watches that no write concerns.
func BenchmarkWriteBesideWatches(b *testing.B) {
	for _, watches := range []int{0, 30000} {
		b.Run(fmt.Sprint(watches), func(b *testing.B) {
			s := newStore()
			for i := range watches {
				w := watch(b, s, "", 0)
				w.OnlyIndexed("value", fmt.Sprint("node-", i))
				go func() { _, _ = w.Next(b.Context()) }()
			}
			apply(b, s, create(cm("x", "a", "")))
			for i := 0; b.Loop(); i++ {
				apply(b, s, update(cm("x", "a", fmt.Sprint(i))))
			}
		})
	}
}
