package judge

import (
	"fmt"
	"time"
)

// Write is an acknowledged write of a key that no other write has.
type Write struct {
	Key          int
	Begun, Acked time.Time
}

// Restore is the saving of a backup, and its restore.
type Restore struct{ SaveBegun, Saved, Begun, Done time.Time }

// Writes are all acknowledged writes to one store, and the restores of that store.
type Writes struct {
	Store    string
	Acked    []Write
	Restores []Restore
}

// Violations compares the writes with the keys that the store has now. A restore must undo the writes between its
// save and itself, and must keep the writes before and after. A write that overlaps with either may have either fate.
func (w Writes) Violations(stored map[int]bool) (out []string) {
	var lost, kept []Write
	for _, write := range w.Acked {
		mayGo := false
		mustGo := false
		for _, r := range w.Restores {
			mayGo = mayGo || write.Acked.After(r.SaveBegun) && write.Begun.Before(r.Done)
			mustGo = mustGo || write.Begun.After(r.Saved) && write.Acked.Before(r.Begun)
		}
		if !stored[write.Key] && !mayGo {
			lost = append(lost, write)
		}
		if stored[write.Key] && mustGo {
			kept = append(kept, write)
		}
	}
	for what, writes := range map[string][]Write{"are lost": lost, "have outlived a restore": kept} {
		if len(writes) > 0 {
			first := writes[0]
			last := writes[len(writes)-1]
			out = append(out, fmt.Sprintf("%d acknowledged %s %s, from number %d at %s to number %d at %s",
				len(writes), w.Store, what, first.Key, first.Acked.Format(clock), last.Key, last.Acked.Format(clock)))
		}
	}
	return out
}
