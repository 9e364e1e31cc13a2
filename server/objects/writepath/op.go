package writepath

import (
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// CreateOp returns the op that stores a new object.
func CreateOp(k *kinds.Kind, obj fsm.Value) (fsm.Op, error) {
	key := k.Key(obj.GetNamespace(), obj.GetName())
	raw, err := k.Encode(obj)
	return fsm.Op{Verb: fsm.Create, Resource: key.Resource, Namespace: key.Namespace, Name: key.Name, Raw: raw}, err
}

// UpdateOp returns the op that replaces old with obj, unless old has changed meanwhile.
func UpdateOp(k *kinds.Kind, old *fsm.Object, obj fsm.Value) (fsm.Op, error) {
	return conditionalOp(fsm.Update, k, old, obj)
}

// DeleteOp returns the op that removes old, unless old has changed meanwhile. Watchers see last as the final state, or
// old if last is nil.
func DeleteOp(k *kinds.Kind, old *fsm.Object, last fsm.Value) (fsm.Op, error) {
	return conditionalOp(fsm.Delete, k, old, last)
}

func conditionalOp(verb fsm.Verb, k *kinds.Kind, old *fsm.Object, obj fsm.Value) (op fsm.Op, err error) {
	op = fsm.Op{Verb: verb, Resource: old.Resource, Namespace: old.Namespace, Name: old.Name,
		IfRevision: old.Revision, IfUID: string(old.Value.GetUID())}
	if obj != nil {
		op.Raw, err = k.Encode(obj)
	}
	return op, err
}
