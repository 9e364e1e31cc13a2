package localcluster_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

func TestBadUseChangesNothing(t *testing.T) {
	checkNothingLeft(t)
	file := filepath.Join(t.TempDir(), "file")
	testkit.Must(t, os.WriteFile(file, nil, 0o600))
	for _, c := range []struct{ args, want string }{
		{"up --name Bad_Name", "RFC 1123"},
		{"up --name a.b", "must not contain dots"},
		{"up --name ../x", "RFC 1123"},
		{"up --name=", "RFC 1123"},
		{"up --servers 0", "from 1 to 89 servers"},
		{"up --servers 90", "from 1 to 89 servers"},
		{"up --servers three", "invalid argument"},
		{"up --agents -1", "from 0 to 154 agents"},
		{"up --timeout 0s", "--timeout must be positive"},
		{"up --images /no/such/folder", "images directory"},
		{"up --images " + file, "is not a directory"},
		{"up --kubeconfig " + file, "will not be overwritten"},
		{"up --kubeconfig /no/such/folder/config", "is not a directory"},
		{"up --subnet-pool ten", "--subnet-pool"},
		{"up --subnet-pool 10.0.0.0/8", "from /16 to /24"},
		{"up --subnet-pool fd00::/64", "IPv4"},
		{"up extra", `unexpected argument "extra"`},
		{"down --name X", "RFC 1123"},
		{"down --name x --all", "none of the others can be"},
		{"hosts --name nowhere", "holt up --name nowhere"},
		{"hosts -o yaml", `unsupported output format "yaml"; use json`},
		{"host explode server-1", "unknown command"},
		{"host kill", "needs the name of one host"},
		{"host kill a b", "needs the name of one host"},
		{"host kill server-1 --name nowhere", "no such local cluster"},
		{"host start server-1 --process", "unknown flag"},
	} {
		var out bytes.Buffer
		if err := holt(t, &out, strings.Fields(c.args)...).Run(); err == nil || !strings.Contains(out.String(), c.want) {
			t.Errorf("holt %s: %v; %q is not in the output:\n%s", c.args, err, c.want, &out)
		}
	}
}

func TestOnlyRootMayMakeOrChangeACluster(t *testing.T) {
	s := up(t, options())
	asNobody(t, func() {
		if _, err := localcluster.Up(t.Context(), options()); !errors.Is(err, localcluster.ErrNotRoot) {
			t.Errorf("up: %v", err)
		}
		if err := s.Kill(t.Context(), "agent-1"); !errors.Is(err, localcluster.ErrNotRoot) {
			t.Errorf("kill: %v", err)
		}
		if _, err := localcluster.Down(t.Context(), s.Name()); !errors.Is(err, localcluster.ErrNotRoot) {
			t.Errorf("down: %v", err)
		}
		if _, err := localcluster.Load(s.Name()); !errors.Is(err, localcluster.ErrNotRoot) {
			t.Errorf("load: %v", err)
		}
	})
}

// asNobody runs f on a thread without root's rights; the thread ends with it.
func asNobody(t *testing.T, f func()) {
	t.Helper()
	err := thread.Run(func() error {
		const nobody = 65534
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, nobody, nobody, nobody); errno != 0 {
			return errno
		}
		f()
		return nil
	})
	testkit.Must(t, err)
}
