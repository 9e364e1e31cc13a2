package client

import (
	"context"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// Container is one container of a pod, for callers that need no more of the shim than that.
type Container struct {
	shim *Shim
	id   string
}

// Container returns a handle for one of the pod's containers. It does not check that the container exists.
func (s *Shim) Container(id string) Container { return Container{shim: s, id: id} }

// Exec runs a process in it; see Shim.Exec.
func (c Container) Exec(ctx context.Context, exec protocol.Exec) (*Execution, error) {
	return c.shim.Exec(ctx, c.id, exec)
}

// Attach joins its first process; see Shim.Attach.
func (c Container) Attach(ctx context.Context, replay protocol.Offsets) (*Execution, error) {
	return c.shim.Attach(ctx, c.id, replay)
}
