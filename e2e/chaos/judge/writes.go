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

// Backup is the time span that contains the instant of a backup.
type Backup struct{ Begun, Taken time.Time }

// BackupViolations compares the writes with the keys of a restored backup, which must show the store at one instant. The
// writes must have been made one after the other, in the order of their keys.
func (w Writes) BackupViolations(backup Backup, stored map[int]bool) (out []string) {
	newest := 0
	for key := range stored {
		newest = max(newest, key)
	}
	var missing, late []int
	for _, write := range w.Acked {
		isOwed := write.Acked.Before(backup.Begun) || write.Key < newest
		if isOwed && !stored[write.Key] {
			missing = append(missing, write.Key)
		}
		if stored[write.Key] && write.Begun.After(backup.Taken) {
			late = append(late, write.Key)
		}
	}
	if len(missing) > 0 {
		out = append(out, fmt.Sprintf("it lacks the acknowledged %s %v", w.Store, missing))
	}
	if len(late) > 0 {
		out = append(out, fmt.Sprintf("it has the %s %v, which were written after its time", w.Store, late))
	}
	return out
}
