package e2e

import (
	"context"
	"io"
	"sync"
	"testing"

	"k8s.io/client-go/tools/remotecommand"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/e2e/streams"
	"github.com/holt-project/holt/internal/testkit"
)

// TestStreams runs small what make bench's scale runs large: all bytes arrive, however many streams there are.
func TestStreams(t *testing.T) {
	alone(t)
	load, err := streams.New(sharedCluster(t))
	testkit.Must(t, err)
	ctx := within(t, 3*bound)
	var all sync.WaitGroup
	defer all.Wait()
	for what, run := range map[string]func(context.Context) error{
		"exec":         func(ctx context.Context) error { return load.Sessions(ctx, 30, 1e5) },
		"logs":         func(ctx context.Context) error { return load.FollowedLog(ctx, 5, 25, 10) },
		"port-forward": func(ctx context.Context) error { return load.Forward(ctx, 2e7) },
	} {
		all.Go(func() {
			if err := run(ctx); err != nil {
				t.Errorf("%s: %v", what, err)
			}
		})
	}
}

// TestStreamsEndWithTheirHosts kills the agent and then the server that streams go through: clients learn it, at once if a
// process has ended, and soon if its machine has lost its power.
func TestStreamsEndWithTheirHosts(t *testing.T) {
	mostlyWaiting(t)
	c := ownCluster(t, usual)
	load, err := streams.New(c)
	testkit.Must(t, err)
	_, err = load.Pod(within(t, bound), "clock", "tick", "100ms")
	testkit.Must(t, err)
	pods, err := c.Pods(within(t, bound), "default", "streams=clock")
	testkit.Must(t, err)
	for _, loss := range []struct {
		what string
		kill func(context.Context, string) error
		host string
	}{
		{"the agent's process ends", c.Local.KillProcess, pods[0].Spec.NodeName},
		{"the server's process ends", c.Local.KillProcess, c.Servers()[0].Name},
		{"the agent's machine loses its power", c.Local.Kill, pods[0].Spec.NodeName},
	} {
		ctx := within(t, 2*bound)
		testkit.Must(t, harness.Await(ctx, "the pod is reached", func(ctx context.Context) error {
			return load.Exec(ctx, "clock", remotecommand.StreamOptions{Stdout: io.Discard}, "/bin/toolbox", "id")
		}))
		log := newFirst()
		session := newFirst()
		ended := make(chan error, 2)
		go func() { ended <- load.Log(ctx, "clock", true, log) }()
		go func() {
			ended <- load.Exec(ctx, "clock", remotecommand.StreamOptions{Stdout: session}, "/bin/toolbox", "tick", "100ms")
		}()
		for _, begun := range []first{log, session} {
			select {
			case <-begun:
			case err := <-ended:
				t.Fatalf("before %s, a stream ended: %v", loss.what, err)
			}
		}
		testkit.Must(t, loss.kill(ctx, loss.host))
		for range 2 {
			if err := <-ended; err == nil || ctx.Err() != nil {
				t.Errorf("when %s, a stream ended with %v", loss.what, err)
			}
		}
		testkit.Must(t, c.Local.Start(ctx, loss.host))
	}
}

// first is closed by the first write.
type first chan struct{}

func newFirst() first { return make(first) }

func (f first) Write(p []byte) (int, error) {
	select {
	case <-f:
	default:
		close(f)
	}
	return len(p), nil
}
