package changes

import (
	"slices"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/objects/protected"
)

// Describe returns the type and the summary that the history records for a write: created, edited, rollout, scaled or deleted.
// ok is false if the event changes only the status or bookkeeping, or concerns an object whose writes the history leaves out.
// That case is cheap, whereas describing an edit encodes and compares both versions.
//
// Describe is a pure function, so it also describes the edits with which the servers set up a new node or fixture. The
// recorder skips those by their time.
func Describe(e fsm.Event) (t holtapi.ChangeType, summary string, ok bool) {
	if !mayBeWrite(e) {
		return "", "", false
	}
	r, ok := lifecycleRecord(e)
	if !ok && mayBeEdit(e) {
		r, _, ok = editRecord(e)
	}
	if !ok {
		return "", "", false
	}
	return r.Type, clip(holtapi.Printable(r.Summary), maxText), true
}

// mayBeWrite reports whether the recorder passes the event to batch.write.
func mayBeWrite(e fsm.Event) bool {
	o := e.Object
	switch {
	case o.Resource == pods:
		return isPodWrite(e)
	case o.Resource == events, slices.Contains(unrecorded, o.Resource), protected.Locked(o.Key):
		return false
	}
	return !isRoutineWorkloadWrite(e)
}
