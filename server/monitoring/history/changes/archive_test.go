package changes_test

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/testkit"
)

func TestFilesAreEncryptedAndRestWhileNothingChanges(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		s.Put(note("default", "telltale", ""))
		s.pass(time.Minute)
		files := s.files()
		s.pass(time.Hour)
		if len(files) != 2 || !maps.Equal(files, s.files()) || strings.Contains(fmt.Sprint(files), "telltale") {
			t.Errorf("%q became %q", files, s.files())
		}
		s.stop()
		s.cfg.Off = true
		s.start()
		if w := s.ask(admin, ""); len(s.files()) > 0 || w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "--history") {
			t.Errorf("with the history off: %d files, and %s", len(s.files()), w.Body)
		}
	})
}

func TestRecordsExpire(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		away := func(days time.Duration) {
			s.stop()
			s.pass(days * 24 * time.Hour)
			s.start()
			s.pass(time.Minute)
		}
		s.Put(note("default", strings.Repeat("old", 80), ""))
		away(4)
		s.Put(note("default", "new", ""))
		away(3)
		s.expect(admin, "", "created new: created")
		size := len(s.files()[s.cfg.Dir+"/1"])
		away(1)
		if len(s.files()[s.cfg.Dir+"/1"]) > size-240 {
			t.Error("the expired record stays in its file")
		}
		away(4)
		if len(s.files()) != 1 {
			t.Error("the expired file stays")
		}
	})
}

func TestTheHistoryOutlivesItsKey(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Minute} {
		withServer(t, func(t *testing.T, s *server) {
			s.Put(note("default", "a", ""))
			s.restart()
			ring, err := encryption.NewRing(time.Now())
			testkit.Must(t, err)
			s.cfg.Keys.Swap(ring)
			s.Put(note("default", "b", ""))
			s.pass(wait)
			for range 2 {
				s.expect(admin, "", "created a: created", "created b: created")
				s.restart()
			}
		})
	}
}

func TestACrashWithinAFlushRepeatsNothing(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		s.pass(time.Minute)
		progress := s.cfg.Dir + "/0"
		before := s.files()[progress]
		s.Put(note("default", "a", ""))
		s.pass(time.Second)
		s.stop()
		testkit.Must(t, os.WriteFile(progress, []byte(before), 0o600))
		s.start()
		s.expect(admin, "", "created a: created", "gap: this server stopped without saving its history")
	})
}

// FuzzDamage cuts a file, and appends other bytes.
func FuzzDamage(f *testing.F) {
	f.Add(true, uint16(5), "")
	f.Add(true, uint16(0), "\x01\xff\xff\xff\xff12345678")
	f.Add(true, uint16(900), "\x02")
	f.Add(false, uint16(1), "")
	f.Fuzz(func(t *testing.T, segment bool, cut uint16, tail string) {
		withServer(t, func(t *testing.T, s *server) {
			path := s.cfg.Dir + map[bool]string{false: "/0", true: "/1"}[segment]
			s.Put(note("default", "a", ""))
			s.restart()
			first := s.files()[path]
			s.Put(note("default", "b", ""))
			s.stop()
			whole := s.files()[path]
			damaged := whole[:max(0, len(whole)-int(cut))] + tail
			testkit.Must(t, os.WriteFile(path, []byte(damaged), 0o600))
			s.start()
			s.Put(note("default", "c", ""))
			s.restart()
			p := s.page(admin, "")
			if p.Changes[0].Name != "c" || len(p.Changes) > 3 || strings.HasPrefix(damaged, first) && len(p.Changes) < 2 {
				t.Errorf("%+v", p)
			}
			if len(p.Changes) < 3 && (len(p.Gaps) == 0 || s.log.Len() == 0) {
				t.Errorf("a silent loss: %+v", p)
			}
		})
	})
}

func TestAFailingDiskLeavesGaps(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		const failed = "gap: the disk was full or failed"
		testkit.Must(t, os.WriteFile(s.cfg.Dir, nil, 0o600))
		s.Put(note("default", "a", ""))
		s.pass(5 * time.Minute)
		testkit.Must(t, os.Remove(s.cfg.Dir))
		s.Put(note("default", "b", ""))
		s.restart()
		s.expect(admin, "", "created b: created", failed)
		testkit.Must(t, os.RemoveAll(s.cfg.Dir))
		s.Put(note("default", "c", ""))
		for range 2 {
			s.pass(time.Minute)
			s.expect(admin, "", "created c: created", failed, "gap: a file of the history was damaged")
		}
		if strings.Count(s.log.String(), "\n") != 2 {
			t.Error(s.log.String())
		}
	})
}

// A pipe without a reader stands for a disk that hangs.
func TestAHungDiskStopsNeitherQueriesNorTheServer(t *testing.T) {
	testkit.Slow(t)
	s := newServer(t)
	s.launch()
	s.ask(admin, "") // waits until the folder is read
	pipe := s.cfg.Dir + "/1"
	testkit.Must(t, os.Mkdir(s.cfg.Dir, 0o700))
	testkit.Must(t, unix.Mkfifo(pipe, 0o600))
	writes := 0
	testkit.Await(t, "the memory overflows", func() bool {
		for range 20 {
			writes++
			s.Put(event("default", "p", fmt.Sprintf("%01500d", writes)))
		}
		return strings.Contains(s.ask(admin, "name=other").Body.String(), "gaps")
	})
	s.Put(note("default", "fresh", ""))
	testkit.Await(t, "a new change is served", func() bool { return strings.Contains(s.ask(admin, "type=created").Body.String(), "fresh") })
	s.stop()
	if !strings.Contains(s.log.String(), "too slow") {
		t.Error(s.log.String())
	}
}
