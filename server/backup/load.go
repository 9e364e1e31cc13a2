package backup

import (
	"context"
	"time"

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
	return f.load(ctx, store, ring, kubernetes, leaveOut, floor, amendAlone(f.Header.savedBy()))
}

// LoadAsSaved is Load without the amendments, for a caller that adds objects first, and then calls AmendLoaded.
func (f *File) LoadAsSaved(ctx context.Context, store *fsm.Store, ring encryption.Ring, kubernetes string, leaveOut []fsm.Selection, floor uint64) error {
	changeNothing := func(map[fsm.Key][]byte) (map[fsm.Key][]byte, error) { return nil, nil }
	return f.load(ctx, store, ring, kubernetes, leaveOut, floor, changeNothing)
}

func (f *File) load(ctx context.Context, store *fsm.Store, ring encryption.Ring, kubernetes string, leaveOut []fsm.Selection, floor uint64,
	changes amender) error {
	if err := f.checkVersion(kubernetes); err != nil {
		return err
	}
	body, err := f.Body(ring)
	if err != nil {
		return err
	}
	const id = "load"
	log := localLog{store, floor}
	count, err := stageObjects(ctx, log, id, body, changes)
	if err != nil {
		return err
	}
	_, err = propose(ctx, log, fsm.Replace{ID: id, Size: count, Keep: leaveOut})
	return err
}

// savedBy returns a time by which the state had been saved. Created is rounded down, so it may precede what happened just before.
func (h Header) savedBy() time.Time { return h.Created.Add(time.Second) }

// amendAlone returns the amender for a backup that has no present state to be compared with. See amend.Options for backTo.
func amendAlone(backTo time.Time) amender {
	return func(held map[fsm.Key][]byte) (map[fsm.Key][]byte, error) {
		result, err := amendBackup(held, nil, amend.Options{BackTo: backTo})
		return result.Changes, err
	}
}

// AmendLoaded makes the changes that LoadAsSaved has left out. The objects get revisions above floor.
func AmendLoaded(store *fsm.Store, floor uint64, backTo time.Time) error {
	return amendStore(store, floor, amend.Needs, backTo)
}

// AmendSurvivor does to the volumes of a recovered server what Load does to those of a backup, because that server may have
// missed any number of writes. Its Jobs stay, because they are most likely still running. The objects get revisions above floor.
func AmendSurvivor(store *fsm.Store, floor uint64) error {
	return amendStore(store, floor, amend.ConcernsVolumes, time.Time{})
}

func amendStore(store *fsm.Store, floor uint64, selected func(fsm.Key) bool, backTo time.Time) error {
	held := map[fsm.Key][]byte{}
	for o := range store.View().All() {
		if selected(o.Key) {
			held[o.Key] = o.Raw
		}
	}
	changes, err := amendAlone(backTo)(held)
	if err != nil {
		return err
	}
	return store.Renumber(floor, changes)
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
