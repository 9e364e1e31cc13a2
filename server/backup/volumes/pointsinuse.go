package volumes

import (
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/savednamespace"
)

// pointsBeingRestored returns the IDs of the points that unfinished restores of namespaces need. The point that a restore takes first
// could otherwise push out the one that it is about to restore. A namespace's users can keep only two points like that, of their own.
func pointsBeingRestored(v fsm.View, contents *catalog.Contents) map[string]bool {
	needed := map[string]bool{}
	for o := range v.List("namespaces", "") {
		if j, exists := restorejournal.Decode(o.Value.GetAnnotations()); exists {
			needed[j.Point] = true
			needed[j.Undo] = true
		}
		j := savednamespace.UsersJournal(v, o.Name)
		for _, id := range []string{j.Point, j.Undo} {
			if contents.Owns(o.Value.GetUID(), contents.Points[id].NamespaceUID) {
				needed[id] = true
			}
		}
	}
	return needed
}
