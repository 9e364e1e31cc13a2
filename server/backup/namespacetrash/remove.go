package namespacetrash

import (
	"context"
	"errors"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/trashed"
)

// remove turns an entry into a tombstone, and deletes its parts. A full disk accepts these writes, because they are deletions.
func (t *Trash) remove(ctx context.Context, entry *kinds.TrashRecord, eraseBlobs bool) error {
	tombstone := &kinds.TrashRecord{
		ObjectMeta:    metav1.ObjectMeta{Namespace: entry.Namespace, Name: entry.Name, DeletionTimestamp: new(metav1.Now())},
		NamespaceName: entry.NamespaceName,
		Deleted:       entry.Deleted,
		Expires:       entry.Expires,
		EraseBlobs:    eraseBlobs && len(entry.Blobs) > 0,
	}
	if err := t.put(ctx, fsm.Update, tombstone); err != nil {
		return err
	}
	var ops []fsm.Op
	for _, name := range entry.Parts {
		ops = append(ops, deleteOp(trashed.PartKey(name)))
	}
	return t.apply(ctx, ops...)
}

// tidy removes the expired entries, the tombstones that have done their job, and the parts that no entry names.
func (t *Trash) tidy(ctx context.Context, now time.Time) error {
	v := t.Store.View()
	named := map[string]bool{}
	var ops []fsm.Op
	for entry := range trashed.Entries(v) {
		isTombstone := entry.DeletionTimestamp != nil
		hasExpired := !now.Before(entry.Expires.Time)
		isDone := hasExpired || isTombstone && !entry.EraseBlobs
		switch {
		case isDone && trashed.Namespace(v, entry) == nil:
			ops = append(ops, deleteOp(trashed.EntryKey(types.UID(entry.Name))))
		case hasExpired && !isTombstone:
			if err := t.remove(ctx, entry, false); err != nil {
				return err
			}
		default:
			for _, name := range entry.Parts {
				named[name] = true
			}
		}
	}
	for o := range v.List(kinds.TrashStore, kinds.TrashParts) {
		if !named[o.Name] {
			ops = append(ops, deleteOp(o.Key))
		}
	}
	return t.apply(ctx, ops[:min(len(ops), maxEntries)]...) // the next round deletes the rest
}

func deleteOp(key fsm.Key) fsm.Op {
	return fsm.Op{Verb: fsm.Delete, Resource: key.Resource, Namespace: key.Namespace, Name: key.Name}
}

// apply proposes the ops, and returns the first error. It is no error to delete a record that is gone.
func (t *Trash) apply(ctx context.Context, ops ...fsm.Op) error {
	if len(ops) == 0 {
		return nil
	}
	results, err := t.Propose(ctx, ops)
	if err != nil {
		return err
	}
	for i, result := range results {
		wasGone := ops[i].Verb == fsm.Delete && errors.Is(result.Err, fsm.ErrNotFound)
		if result.Err != nil && !wasGone {
			return result.Err
		}
	}
	return nil
}
