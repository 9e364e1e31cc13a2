package changes_test

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/testkit"
)

func TestANeighborThatOverflowsTheEventLogLosesOnlyItsOwnChanges(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		const count = 24
		for i := range count {
			s.Put(note("busy", fmt.Sprint(i), strings.Repeat("x", 1e6)))
		}
		s.pass(time.Second)
		s.Put(note("default", "z", ""))
		s.pass(time.Millisecond) // the recorder has taken a batch, and pauses
		s.Put(note("default", "a", "1"))
		s.Put(note("default", "a", "2"))
		for i := range count {
			s.Remove(note("busy", fmt.Sprint(i), ""))
		}
		s.expect(admin, "namespace=default", "created z: created", "created a: created", "edited a: key text 1 → 2")
		gaps := s.page(admin, "type=deleted").Gaps
		if len(gaps) != 1 || gaps[0].Namespace != "busy" || gaps[0].Reason != "the changes came faster than the history records them" {
			t.Errorf("the gaps are %+v", gaps)
		}
	})
}

func TestASnapshotIsNotBlamedOnARestore(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		var snapshot bytes.Buffer
		_, err := s.Store.View().WriteTo(&snapshot)
		testkit.Must(t, err)
		testkit.Must(t, s.Store.Restore(&snapshot))
		s.pass(3 * time.Second)
		s.expect(admin, "", "gap: this server fell behind")
	})
}

// breakReads replaces the first segment with a link to itself, which not even root can open. The returned function fails
// the test if the link is gone, and puts the file back.
func (s *server) breakReads() (repair func()) {
	path := s.cfg.Dir + "/1"
	saved := s.cfg.Dir + "/../saved"
	testkit.Must(s.t, os.Rename(path, saved))
	testkit.Must(s.t, os.Symlink(path, path))
	return func() {
		s.t.Helper()
		_, err := os.Readlink(path)
		testkit.Must(s.t, err)
		testkit.Must(s.t, os.Rename(saved, path))
	}
}

func TestAFileThatCannotBeReadAtTheStartIsKept(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		const failed = "gap: the disk was full or failed"
		s.Put(note("default", "a", ""))
		s.stop()
		repair := s.breakReads()
		s.start()
		s.Put(note("default", "b", ""))
		s.expect(admin, "", "created b: created", failed)
		s.stop()
		repair()
		s.start()
		s.expect(admin, "", "created a: created", "created b: created", failed)
	})
}

func TestAFileThatCannotBeReadIsRewrittenLater(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		s.Put(note("default", "a", ""))
		s.restart()
		repair := s.breakReads()
		ring, err := encryption.NewRing(time.Now())
		testkit.Must(t, err)
		s.cfg.Keys.Swap(ring)
		s.pass(2 * time.Minute)
		repair()
		s.pass(2 * time.Minute)
		s.restart()
		s.expect(admin, "", "created a: created")
	})
}
