package credentials

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/clusterrecord"
	"github.com/holt-project/holt/internal/testkit"
)

// newServerWithRecord describes a server whose cluster record is in a directory that does not exist yet.
func newServerWithRecord(t *testing.T) *Server {
	s := newServer(t, io.Discard)
	s.ClusterRecord = filepath.Join(t.TempDir(), "holt", clusterrecord.Name)
	return s
}

func recordedCluster(t *testing.T, s *Server) string {
	t.Helper()
	record, err := clusterrecord.Read(s.ClusterRecord)
	testkit.Must(t, err)
	return record.Cluster
}

func logOfOneStart(t *testing.T, s *Server) string {
	t.Helper()
	var log strings.Builder
	s.Log = slog.New(slog.NewTextHandler(&log, nil))
	_, err := openAndRelease(t, s)
	testkit.Must(t, err)
	return log.String()
}

// expectNoNewCluster checks that the start fails with these texts, and writes nothing into the empty data directory.
func expectNoNewCluster(t *testing.T, s *Server, texts ...string) {
	t.Helper()
	_, err := openAndRelease(t, s)
	for _, text := range append(texts, "refusing to create a new cluster", "rm "+s.ClusterRecord) {
		if !strings.Contains(fmt.Sprint(err), text) {
			t.Fatalf("got %v, want %q", err, text)
		}
	}
	left, err := os.ReadDir(string(s.Dir))
	if len(left) > 0 || err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("the data directory has %v, %v", left, err)
	}
}

func TestAServerWithoutItsDiskCreatesNoSecondCluster(t *testing.T) {
	const created = "created a new cluster"
	s := newServerWithRecord(t)
	dir := string(s.Dir)
	if log := logOfOneStart(t, s); !strings.Contains(log, created) {
		t.Errorf("the first start logs:\n%s", log)
	}
	cluster := recordedCluster(t, s)

	disk := dir + ".unmounted"
	testkit.Must(t, os.Rename(dir, disk))
	expectNoNewCluster(t, s, cluster[:12], "mount it", "--join", "holt server restore")
	testkit.Must(t, os.Mkdir(dir, 0o700))
	expectNoNewCluster(t, s)
	testkit.Must(t, os.WriteFile(s.ClusterRecord, []byte("{"), 0o600))
	expectNoNewCluster(t, s, "cannot be read")

	testkit.Must(t, os.Remove(dir))
	testkit.Must(t, os.Rename(disk, dir))
	if log := logOfOneStart(t, s); strings.Contains(log, created) || recordedCluster(t, s) != cluster {
		t.Errorf("with its disk back, the server has recorded %s, and logs:\n%s", recordedCluster(t, s), log)
	}

	testkit.Must(t, os.RemoveAll(dir))
	testkit.Must(t, os.Remove(s.ClusterRecord))
	if log := logOfOneStart(t, s); !strings.Contains(log, created) || recordedCluster(t, s) == cluster {
		t.Errorf("starting over logs:\n%s", log)
	}
}

func TestAServerStartsIfItCannotWriteItsRecord(t *testing.T) {
	s := newServerWithRecord(t)
	// Not even root can create a directory in the place of a dangling link.
	testkit.Must(t, os.Symlink("missing", filepath.Dir(s.ClusterRecord)))
	if log := logOfOneStart(t, s); !strings.Contains(log, "cannot record which cluster") {
		t.Errorf("the server logs:\n%s", log)
	}
}
