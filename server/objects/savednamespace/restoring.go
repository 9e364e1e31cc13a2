package savednamespace

import (
	"fmt"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
)

// UsersJournal returns the journal in a namespace's ConfigMap, or the zero Journal.
func UsersJournal(v fsm.View, namespace string) (j restorejournal.Journal) {
	if stored, exists := v.Get(fsm.Key{Resource: "configmaps", Namespace: namespace, Name: restorejournal.ConfigMap}); exists {
		j, _ = restorejournal.Decode(stored.Value.GetAnnotations())
	}
	if j.From != namespace || j.Trashed != "" { // no command would finish it
		return restorejournal.Journal{}
	}
	return j
}

// UnfinishedRestore describes a namespace that is half restored.
type UnfinishedRestore struct {
	// Cause lacks its subject, which is the namespace. Next says when to run Command.
	Cause, Next, Command string
}

// HalfRestored returns nil unless a restore has yet to create a namespace's workloads. A recovery point of such a namespace would pass
// for complete without them.
//
// It does not ask whether the command is still running, because the namespace's editors could forge every sign of that.
func HalfRestored(v fsm.View, name string) *UnfinishedRestore {
	namespace, exists := v.Get(fsm.Key{Resource: "namespaces", Name: name})
	if !exists {
		return nil
	}
	next := "if the restore was interrupted, have a cluster administrator resume it"
	j, _ := restorejournal.Decode(namespace.Value.GetAnnotations())
	if !j.IsHalfDone() {
		j = UsersJournal(v, name)
		next = fmt.Sprintf("if nobody has begun a restore, delete its ConfigMap %s; if the restore was interrupted, "+
			"have the namespace's admin resume it", restorejournal.ConfigMap)
	}
	if !j.IsHalfDone() {
		return nil
	}
	return &UnfinishedRestore{Cause: "is half restored, and gets no recovery points until that has finished", Next: next,
		Command: j.ResumeCommand(name)}
}
