package credentials

import (
	"errors"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/cluster/ranges"
	"github.com/holt-project/holt/server/cluster/serverdir"
)

// newServer describes a server whose data directory does not exist yet.
func newServer(t *testing.T, log io.Writer) *Server {
	dir := serverdir.Dir(filepath.Join(t.TempDir(), "data"))
	return &Server{Name: "s1", Dir: dir, Keyring: dir.Keyring(), Bind: netip.MustParseAddr("127.0.0.1"), Port: 6443,
		Ranges: ranges.Ranges{Pods: netip.MustParsePrefix("10.42.0.0/16"), Services: netip.MustParsePrefix("10.43.0.0/16")},
		Log:    slog.New(slog.NewTextHandler(log, nil))}
}

// openAndRelease does what a server does with its credentials between a start and a stop.
func openAndRelease(t *testing.T, s *Server) (Credentials, error) {
	creds, release, err := Open(t.Context(), *s)
	if err == nil {
		release()
	}
	return creds, err
}

func TestUnreadableStateIsNotOverwritten(t *testing.T) {
	s := newServer(t, io.Discard)
	testkit.Must(t, os.Mkdir(string(s.Dir), 0o700))
	testkit.Must(t, os.WriteFile(s.Dir.Raft(), nil, 0o600)) // even root cannot list a file
	testkit.Must(t, os.WriteFile(s.Dir.Path("gossip.key"), []byte("kept"), 0o600))
	if _, err := openAndRelease(t, s); !errors.Is(err, syscall.ENOTDIR) {
		t.Errorf("got %v, want the error from listing the state", err)
	}
	key, err := os.ReadFile(s.Dir.Path("gossip.key"))
	testkit.Must(t, err)
	if string(key) != "kept" {
		t.Error("the gossip key was overwritten")
	}
}

func TestAnExistingClusterKeepsItsRanges(t *testing.T) {
	s := newServer(t, io.Discard)
	first := s.Ranges
	_, err := openAndRelease(t, s)
	testkit.Must(t, err)
	s.Ranges.Services = netip.MustParsePrefix("10.99.0.0/16")
	creds, err := openAndRelease(t, s)
	testkit.Must(t, err)
	if creds.Ranges != first {
		t.Errorf("got %+v, want %+v", creds.Ranges, first)
	}
}
