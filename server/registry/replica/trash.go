package replica

import (
	"context"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/trashed"
	"github.com/holt-project/holt/server/registry/blobs"
)

// repairTrash fetches the blobs of the namespaces in the trash that this server lacks. A failure is not reported, because no pod
// needs these blobs, and the next round tries again.
func (r *Replica) repairTrash(ctx context.Context, v fsm.View) {
	for entry := range trashed.Entries(v) {
		_ = r.obtain(ctx, entry.Name, entry.Blobs, r.Blobs.Stat)
	}
}

// eraseTrash removes the blobs of the namespaces that an administrator has erased. It spares a namespace that a restore of the
// state has brought back, because that may have a push in progress.
func (r *Replica) eraseTrash(v fsm.View, needed map[blobs.Key]bool) error {
	spaces := map[string]bool{}
	for entry := range trashed.Entries(v) {
		if !entry.EraseBlobs {
			continue
		}
		namespace := trashed.Namespace(v, entry)
		spaces[entry.Name] = namespace == nil || namespace.DeletionTimestamp != nil
	}
	if len(spaces) == 0 {
		return nil
	}
	return r.Blobs.Erase(func(k blobs.Key) bool { return spaces[k.Space] && !needed[k] })
}
