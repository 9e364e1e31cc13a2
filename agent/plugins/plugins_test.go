package plugins_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/grpc/grpctest"
	"github.com/holt-project/holt/agent/plugins"
)

// node is a watcher whose handler and plug-ins report each step.
type node struct {
	*testing.T
	dir    string
	steps  chan string
	refuse atomic.Bool // the next registration
	stop   func()
}

func newNode(t *testing.T) *node { return &node{T: t, dir: t.TempDir(), steps: make(chan string, 100)} }

func (n *node) start() {
	ctx, cancel := context.WithCancel(n.Context())
	var group sync.WaitGroup
	group.Go(func() {
		plugins.Watcher{Dir: n.dir, Handlers: map[string]plugins.Handler{"CSIPlugin": n}, Log: slog.New(slog.DiscardHandler),
			OnMachine: func(path string) string { return "/host" + path }}.Run(ctx)
	})
	n.stop = func() {
		cancel()
		group.Wait()
	}
	n.Cleanup(n.stop)
}

func (n *node) Register(_ context.Context, p plugins.Plugin) error {
	if n.refuse.Swap(false) {
		return errors.New("not yet")
	}
	n.steps <- "register " + p.Name + " " + p.Endpoint
	return nil
}

func (n *node) Deregister(_ context.Context, p plugins.Plugin) { n.steps <- "deregister " + p.Name }

func (n *node) plugin(file string, p plugins.Plugin) {
	type status struct {
		Registered bool   `proto:"1"`
		Error      string `proto:"2"`
	}
	grpctest.Serve(n, filepath.Join(n.dir, file), grpc.Methods{
		"/pluginregistration.Registration/GetInfo": grpc.Unary(func(ctx context.Context, _ *grpc.Empty) (plugins.Plugin, error) {
			if p.Name == "hangs" {
				<-ctx.Done()
			}
			return p, ctx.Err()
		}),
		"/pluginregistration.Registration/NotifyRegistrationStatus": grpc.Unary(func(_ context.Context, s *status) (grpc.Empty, error) {
			n.steps <- fmt.Sprint("told ", p.Name, " ", *s)
			return grpc.Empty{}, nil
		}),
	})
}

func (n *node) expect(steps ...string) {
	n.Helper()
	for _, want := range steps {
		select {
		case got := <-n.steps:
			if got != want {
				n.Fatalf("got %q, want %q", got, want)
			}
		case <-time.After(9 * time.Second):
			n.Fatalf("no step, want %q", want)
		}
	}
}

func TestPluginsComeAndGo(t *testing.T) {
	n := newNode(t)
	n.plugin("0.sock", plugins.Plugin{Type: "CSIPlugin", Name: "hangs"})
	n.plugin(".hidden.sock", plugins.Plugin{Type: "CSIPlugin", Name: "hidden"})
	n.plugin("a.sock", plugins.Plugin{Type: "CSIPlugin", Name: "a", Endpoint: "/a/csi.sock"})
	n.start()
	n.expect("register a /host/a/csi.sock", "told a {true }")

	if err := os.Mkdir(filepath.Join(n.dir, "below"), 0o700); err != nil {
		t.Fatal(err)
	}
	n.refuse.Store(true)
	n.plugin("below/b.sock", plugins.Plugin{Type: "CSIPlugin", Name: "b"})
	n.expect("told b {false not yet}", "register b "+n.dir+"/below/b.sock", "told b {true }")
	if err := os.RemoveAll(filepath.Join(n.dir, "below")); err != nil {
		t.Fatal(err)
	}
	n.expect("deregister b")

	n.plugin("a.sock", plugins.Plugin{Type: "CSIPlugin", Name: "a2", Endpoint: "/a/csi.sock"})
	n.expect("deregister a", "register a2 /host/a/csi.sock", "told a2 {true }")
	n.stop()
	if len(n.steps) > 0 {
		t.Errorf("at the agent's stop: %s", <-n.steps)
	}
}

func TestAnUnknownTypeIsRefused(t *testing.T) {
	n := newNode(t)
	n.start()
	n.plugin("x.sock", plugins.Plugin{Type: "Other", Name: "x"})
	n.expect(`told x {false the agent does not support plugins of type "Other"}`)
}
