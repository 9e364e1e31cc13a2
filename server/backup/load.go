package backup

import (
	"context"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/backup/amend"
)

// Load fills an empty store with the file's objects, except those that leaveOut selects. kubernetes is the version of the
// API that this build serves. The objects get revisions above floor, and above the file's. After an error the store may
// hold staged pieces, so the caller must discard it.
//
// There is no present state to compare the backup with, so Load amends it as if the data of every volume still existed.
func (f *File) Load(ctx context.Context, store *fsm.Store, ring encryption.Ring, kubernetes string, leaveOut []fsm.Selection, floor uint64) error {
	if err := f.checkVersion(kubernetes); err != nil {
		return err
	}
	body, err := f.Body(ring)
	if err != nil {
		return err
	}
	const id = "load"
	log := localLog{store, floor}
	count, err := stageObjects(ctx, log, id, body, func(held map[fsm.Key][]byte) (map[fsm.Key][]byte, error) {
		result, err := amendBackup(held, nil)
		return result.Changes, err
	})
	if err != nil {
		return err
	}
	_, err = propose(ctx, log, fsm.Replace{ID: id, Size: count, Keep: leaveOut})
	return err
}

// AmendSurvivor does to the state of a recovered server what Load does to a backup, because that server may have missed any
// number of writes. The objects get revisions above floor.
func AmendSurvivor(store *fsm.Store, floor uint64) error {
	held := map[fsm.Key][]byte{}
	for o := range store.View().All() {
		if amend.Needs(o.Key) {
			held[o.Key] = o.Raw
		}
	}
	result, err := amendBackup(held, nil)
	if err != nil {
		return err
	}
	return store.Renumber(floor, result.Changes)
}

// localLog applies commands to a store that no other server follows.
type localLog struct {
	store *fsm.Store
	floor uint64
}

func (l localLog) ProposeCommand(ctx context.Context, c fsm.Encoder) (fsm.Result, error) {
	if err := ctx.Err(); err != nil {
		return fsm.Result{}, err
	}
	if piece, ok := c.(fsm.Stage); ok {
		piece.Revision = max(piece.Revision, l.floor)
		c = piece
	}
	data, err := c.Encode()
	if err != nil {
		return fsm.Result{}, err
	}
	results, err := l.store.Apply(l.store.View().Index()+1, data)
	if err != nil {
		return fsm.Result{}, err
	}
	return results[0], nil
}

func (localLog) Stores(context.Context, string) error { return nil }
