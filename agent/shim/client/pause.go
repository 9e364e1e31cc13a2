package client

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"time"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/record"
)

// Pause is a pause of a pod that has begun. The caller must call Resume.
type Pause struct {
	shim *Shim
	conn net.Conn
	done chan struct{}
	err  error // set before done is closed
}

// Pause freezes all processes of the pod, and returns when they have stopped. ctx applies only until then. The shim thaws
// the pod at Resume, when limit has passed, when this process exits, or when the pod must be signaled or killed. A
// *protocol.Error with CodeExpired means that the limit has passed, and CodeInvalid that the shim cannot pause its pod.
func (s *Shim) Pause(ctx context.Context, limit time.Duration) (*Pause, error) {
	conn, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	if err := protocol.Write(conn, protocol.Request{Op: protocol.OpPause, Limit: limit}); err != nil {
		conn.Close()
		return nil, s.connectionError(ctx, err)
	}
	in := protocol.NewReader(conn)
	if err := s.readOutcome(ctx, in); err != nil {
		conn.Close()
		return nil, err
	}
	p := &Pause{shim: s, conn: conn, done: make(chan struct{})}
	go func() { // exits at the latest when Resume closes the connection
		defer close(p.done)
		p.err = s.readOutcome(context.WithoutCancel(ctx), in)
	}()
	return p, nil
}

// readOutcome reads a response, and returns its error.
func (s *Shim) readOutcome(ctx context.Context, in *protocol.Reader) error {
	var response protocol.Response
	if err := in.Read(&response); err != nil {
		return s.connectionError(ctx, err)
	}
	if response.Error != nil {
		return response.Error
	}
	return nil
}

// Done is closed when the pause has ended. If that happens before Resume is called, Resume returns the reason.
func (p *Pause) Done() <-chan struct{} { return p.done }

// Resume thaws the pod. It returns nil only if the shim confirms that the pod was frozen without interruption until now.
func (p *Pause) Resume(ctx context.Context) error {
	defer p.conn.Close()
	// The write fails if the shim has already ended the pause, and its response then says why.
	_ = protocol.Write(p.conn, protocol.Request{Op: protocol.OpResume})
	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
		return p.shim.connectionError(ctx, ctx.Err())
	}
}

// RecordedPod returns the pod that the directory's shim was started for. found is false before that, and after Cleanup.
func RecordedPod(dir string) (pod protocol.Pod, found bool, err error) {
	err = record.Read(filepath.Join(dir, protocol.PodFile), &pod)
	if errors.Is(err, fs.ErrNotExist) {
		return pod, false, nil
	}
	return pod, err == nil, err
}

// HasProcesses reports whether any of the pod's containers has a process. It looks at the cgroups, so it also works if the
// shim hangs or has died.
func HasProcesses(dir string) (bool, error) {
	pod, found, err := RecordedPod(dir)
	if !found {
		return false, err
	}
	if pod.Runtime != "" { // it may keep its processes elsewhere
		statuses, err := Recorded(dir)
		hasContainer := slices.ContainsFunc(statuses, func(s protocol.ContainerStatus) bool { return s.Status != protocol.Exited })
		if hasContainer || err != nil {
			return hasContainer, err
		}
	}
	group, err := cgroup.Open(pod.CgroupParent)
	if err != nil {
		return false, err
	}
	all, err := group.Processes()
	if err != nil {
		return false, err
	}
	helpers, err := group.Child(protocol.HelperGroup).Processes()
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(all, func(pid int) bool { return !slices.Contains(helpers, pid) }), nil
}
