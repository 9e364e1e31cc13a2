package volumes

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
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
		j := usersJournal(v, o.Name)
		for _, id := range []string{j.Point, j.Undo} {
			if contents.Owns(o.Value.GetUID(), contents.Points[id].NamespaceUID) {
				needed[id] = true
			}
		}
	}
	return needed
}

// usersJournal returns the journal in a namespace's ConfigMap, or the zero Journal.
func usersJournal(v fsm.View, namespace string) (j restorejournal.Journal) {
	if stored, exists := v.Get(fsm.Key{Resource: "configmaps", Namespace: namespace, Name: restorejournal.ConfigMap}); exists {
		j, _ = restorejournal.Decode(stored.Value.GetAnnotations())
	}
	if j.From != namespace { // no command would finish it
		return restorejournal.Journal{}
	}
	return j
}

// isHalfRestored reports whether a restore has yet to create a namespace's workloads. A point of it would pass for complete without them.
func isHalfRestored(v fsm.View, namespace *corev1.Namespace) bool {
	j, exists := restorejournal.Decode(namespace.Annotations)
	if !exists {
		j = usersJournal(v, namespace.Name)
	}
	return j.Stage == restorejournal.Volumes || j.Stage == restorejournal.Workloads
}
