package changes_test

import (
	"fmt"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/testkit"
)

// The usual churn is 100 changes an hour: 90 Events, and 10 edits with a diff of 3 KB. Here one of 20 namespaces makes nine tenths of all.
func TestBoundsHoldAfterTenTimesTheUsualChurn(t *testing.T) {
	testkit.Slow(t)
	testkit.WithoutRace(t)
	withServer(t, func(t *testing.T, s *server) {
		for i := range 20 {
			s.Create(namespace(fmt.Sprint("n", i)))
		}
		for hour := range 8 * 24 {
			for i := range 1000 {
				in := "n0"
				serial := hour*1000 + i
				if i < 95 {
					in = fmt.Sprint("n", 1+i%19)
				}
				if i < 19 || i >= 919 {
					s.Put(note(in, "settings", fmt.Sprintf("%01500d", serial)))
				} else {
					s.Put(event(in, fmt.Sprint("shop-75c5fd86b4-", serial/5), fmt.Sprintf("%0150d", serial)))
				}
			}
			s.pass(time.Hour)
			s.Store.Forget(s.Store.View().Revision())
			s.checkDisk()
		}
		if p := s.page(admin, "namespace=n7&type=edited&limit=2000"); len(p.Changes) != 7*24-1 || len(p.Gaps) > 0 {
			t.Errorf("a quiet namespace has %d edits of its week, and the gaps %v", len(p.Changes), p.Gaps)
		}
		if p := s.page(admin, "namespace=n0&type=edited&fields=true&limit=2000"); time.Since(p.Begins) > 6*24*time.Hour || len(p.Changes) > 400 || !p.More {
			t.Errorf("the noisy namespace begins at %s, and an answer has %d diffs", p.Begins, len(p.Changes))
		}
		t.Logf("a start takes %s of CPU", cpu(s.restart))
		poll := "namespace=n7&since=" + time.Now().Add(-61*time.Minute).UTC().Format(time.RFC3339)
		for _, query := range []string{"limit=5&" + writes + ",restart,unhealthy", "app=n0/deployment/rare", "limit=2000", poll} {
			t.Logf("%s takes %s of CPU", query, cpu(func() { s.ask(admin, query) }))
		}
		s.checkMemory()
	})
}

func TestBoundsHoldWithThousandsOfDeletedNamespaces(t *testing.T) {
	testkit.Slow(t)
	testkit.WithoutRace(t)
	withServer(t, func(t *testing.T, s *server) {
		s.Put(note("default", "a", ""))
		s.Put(event("default", "p", "text"))
		for i := range 3150 {
			s.Put(note(fmt.Sprint("gone-", i), "a", ""))
			if i%500 == 0 {
				s.pass(time.Minute)
			}
		}
		s.restart()
		s.expect(admin, "namespace=default", "created a: created", "event p: Seen: text")
		if n := len(s.files()); n > 3001 {
			t.Errorf("%d files", n)
		}
		s.checkMemory()
	})
}

func (s *server) checkDisk() {
	entries, err := os.ReadDir(s.cfg.Dir)
	testkit.Must(s.t, err)
	var total int64
	for _, e := range entries {
		info, err := e.Info()
		testkit.Must(s.t, err)
		total += (info.Size() + 4095) &^ 4095
	}
	if total > 64<<20 {
		s.t.Fatalf("the files take %d bytes", total)
	}
}

// checkMemory ends the history. At rest it may take half of its 4 MiB, because its buffers and faults may take the other half.
func (s *server) checkMemory() {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	with := heap()
	s.stop()
	s.history = nil
	used := with - heap()
	s.t.Logf("the history takes %d KiB of memory", used>>10)
	if used > 2<<20 {
		s.t.Fail()
	}
}

func cpu(do func()) time.Duration {
	var before, after unix.Timespec
	runtime.GC()
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &before)
	do()
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &after)
	return time.Duration(after.Nano() - before.Nano())
}
