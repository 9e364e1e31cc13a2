package api

import (
	"context"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/objects/keptconfig"
	"github.com/holt-project/holt/server/objects/writepath"
)

// keepConfig handles the admitted deletion of an object that a guard's old version may need. It warns the client, and stores the
// copy before the object is removed, so that no pod and no new leader finds both missing.
func (wr *writer) keepConfig(ctx context.Context, r *request, a *admission.Attributes, old *fsm.Object, isRemoved bool) error {
	if a.Operation != admission.Delete || !keptconfig.MayKeep(a.View, old) {
		return nil
	}
	holders := keptconfig.Holders(a.View, old.Key)
	if len(holders) == 0 {
		return nil
	}
	for _, d := range holders {
		a.Warn(keptconfig.Explain(old.Key, d))
	}
	r.caller.collect(a)
	if a.DryRun || !isRemoved {
		return nil
	}
	kept := keptconfig.NewCopy(old, holders)
	writepath.BeforeCreate(r.kind, kept, types.UID(uuid.NewString()), wr.now(), nil)
	op, err := writepath.CreateOp(r.kind, kept)
	if err != nil {
		return err
	}
	// If the op fails, because an older copy exists or the state is full, the controller makes the copy after the deletion.
	_, err = wr.proposer.proposeOp(ctx, op)
	return err
}

// getKeptConfig answers a node's request for a missing object with its copy, if there is one.
func (rd *reader) getKeptConfig(r *request) (*fsm.Object, error) {
	v := rd.store.View()
	_, isAgent := r.user.NodeName()
	if !isAgent || keptconfig.CopyOf(v, r.key()) == nil {
		return nil, fsm.ErrNotFound
	}
	o, _ := keptconfig.ForPods(v, r.key()) // at least the copy exists
	return o, nil
}

// forPod answers a node's request with the values that its pod gets, if it names the pod's version.
func (rd *reader) forPod(r *request, o *fsm.Object) *fsm.Object {
	version := r.query.Get(podconfig.VersionParameter)
	if _, isAgent := r.user.NodeName(); !isAgent || version == "" {
		return o
	}
	return keptconfig.ForVersion(rd.store.View(), o, version)
}
