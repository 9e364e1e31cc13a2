package bootstrap

import (
	"context"
	"time"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

// CreateOp returns the op that creates a system object. Only the object's metadata is validated.
func CreateOp(reg *kinds.Registry, obj fsm.Value) (fsm.Op, error) {
	k := reg.Of(obj)
	writepath.BeforeCreate(k, obj, types.UID(uuid.NewString()), time.Now(), nil)
	if err := writepath.ValidateMetadata(k, obj, nil); err != nil {
		return fsm.Op{}, err
	}
	return writepath.CreateOp(k, obj)
}

// systemObjects writes the objects that the server itself maintains. They skip admission, and only their metadata is
// validated: a server on a loopback address has endpoints that a client may not create.
type systemObjects struct {
	kinds   *kinds.Registry
	view    func() fsm.View
	propose func(context.Context, []fsm.Op) ([]fsm.Result, error)
}

func (o systemObjects) key(obj fsm.Value) fsm.Key {
	return o.kinds.Of(obj).Key(obj.GetNamespace(), obj.GetName())
}

// putOp replaces old with obj, or creates obj if old is nil.
func (o systemObjects) putOp(old *fsm.Object, obj fsm.Value) (fsm.Op, error) {
	if old == nil {
		return CreateOp(o.kinds, obj)
	}
	k := o.kinds.Of(obj)
	if err := writepath.BeforeUpdate(k, obj, old.Value, nil); err != nil {
		return fsm.Op{}, err
	}
	if err := writepath.ValidateMetadata(k, obj, old.Value); err != nil {
		return fsm.Op{}, err
	}
	return writepath.UpdateOp(k, old, obj)
}

// write proposes the ops and returns the first failure. A failed op does not undo the others.
func (o systemObjects) write(ctx context.Context, ops ...fsm.Op) error {
	if len(ops) == 0 {
		return nil
	}
	results, err := o.propose(ctx, ops)
	if err != nil {
		return err
	}
	for _, r := range results {
		if r.Err != nil {
			return r.Err
		}
	}
	return nil
}
