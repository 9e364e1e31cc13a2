package localcluster

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

// plannedCluster has the given hosts, none of which is started, and writes its progress to the returned builder.
func plannedCluster(t *testing.T, servers, agents int) (*Cluster, *watch, *strings.Builder) {
	progress := new(strings.Builder)
	o := Options{Name: "test", Servers: servers, Agents: agents, Progress: progress}
	s := &Cluster{dir: t.TempDir()}
	rec := plan(o, s.dir, 0, netip.MustParsePrefix("192.0.2.0/24"))
	s.adopt(&rec)
	return s, &watch{hosts: s.hosts, report: o.report}, progress
}

// startingAPI imitates a cluster that gets one step closer to being ready every second.
type startingAPI struct {
	began  time.Time
	leader netip.Addr
}

func (a startingAPI) Status(_ context.Context, server netip.Addr) (bool, error) {
	elapsed := time.Since(a.began)
	if server != a.leader && elapsed < time.Second {
		return false, errors.New("connection refused")
	}
	return server == a.leader && elapsed >= 2*time.Second, nil
}

func (a startingAPI) ReadyNodes(context.Context) (map[string]bool, error) {
	elapsed := time.Since(a.began)
	if elapsed < 3*time.Second {
		return nil, nil
	}
	return map[string]bool{"agent-1": elapsed >= 4*time.Second}, nil
}

func TestProgressShowsEachStepOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, w, progress := plannedCluster(t, 2, 1)
		testkit.Must(t, w.awaitReady(t.Context(), startingAPI{began: time.Now(), leader: s.hosts[0].Address}))
		want := `Waiting for server-2 to start
Waiting for the servers to elect a leader
Waiting for agent-1 to register its Node
Waiting for agent-1 to become Ready
`
		if progress.String() != want {
			t.Errorf("got:\n%swant:\n%s", progress, want)
		}
	})
}

func TestProgressHidesAMissingFileUntilTheTimeout(t *testing.T) {
	for logText, wantLog := range map[string]string{"": "is empty", "opening the disk\n": "\n    opening the disk"} {
		synctest.Test(t, func(t *testing.T) {
			s, w, progress := plannedCluster(t, 1, 0)
			testkit.Must(t, os.MkdirAll(s.hosts[0].paths.log, 0o700))
			testkit.Must(t, os.WriteFile(s.LogFile("server-1"), []byte(logText), 0o600))
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()

			err := w.await(ctx, func() (*pending, error) { return s.checkFirst(ctx) })
			if got := progress.String(); got != "Waiting for server-1 to start\n" {
				t.Errorf("the progress is %q", got)
			}
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("got %v, want a timeout", err)
			}
			for _, want := range []string{"server-1: ", "admin.kubeconfig: no such file", s.LogFile("server-1"), wantLog} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%q is not in the error:\n%v", want, err)
				}
			}
		})
	}
}

func TestProgressGoesToTheLogWithoutAWriter(t *testing.T) {
	var log strings.Builder
	o := Options{Log: slog.New(slog.NewTextHandler(&log, nil))}
	o.report("Waiting for server-1 to start")
	if !strings.Contains(log.String(), `level=INFO msg="Waiting for server-1 to start"`) {
		t.Errorf("the log is %q", &log)
	}
}
