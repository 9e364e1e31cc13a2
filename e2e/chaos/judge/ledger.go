package judge

import (
	"fmt"
	"slices"
)

// Token is an acknowledged write of the operator's run: a file that no other write has.
type Token struct {
	Name string
	// Volume must keep the token. ClaimUID is the PVC through which it was written.
	Volume, ClaimUID string
	Step             int
}

// Ledger has the tokens that Holt still owes to the operator.
type Ledger struct {
	// Trash is false for a release that erases a deleted volume at once. Such a release advises no commands either.
	Trash  bool
	Tokens []Token
	// givenUp has the copies that the operator has deleted, discarded or replaced. Only these may be in the trash.
	givenUp map[place]bool
}

// place identifies a copy. It has the host, because a node can change its name.
type place struct{ volume, host string }

func (c Copy) place() place { return place{c.Volume, c.Host} }

// Acknowledge records a token that a pod has written to a copy. It reports a violation if that copy has none of the claim's
// earlier tokens, although another copy has some.
func (l *Ledger) Acknowledge(token Token, written Copy, disks []Copy) (out []Violation) {
	var elsewhere []Copy
	startedEmpty := true
	for _, earlier := range l.Tokens {
		sameClaim := earlier.ClaimUID != "" && earlier.ClaimUID == token.ClaimUID
		if earlier.Volume != token.Volume && !sameClaim {
			continue
		}
		startedEmpty = startedEmpty && !slices.Contains(written.Tokens, earlier.Name)
		for _, c := range copiesWith(earlier, disks) {
			if !l.givenUp[c.place()] {
				elsewhere = append(elsewhere, c)
			}
		}
	}
	if startedEmpty && len(elsewhere) > 0 {
		out = append(out, Violation{StartedEmpty, token.Volume,
			fmt.Sprintf("a pod has started on %s, although the claim's data is in %s", written, elsewhere[0])})
	}
	l.Tokens = append(l.Tokens, token)
	l.Keep(written)
	return out
}

// Clone records that another volume was filled from a copy, and must have its tokens too.
func (l *Ledger) Clone(source Copy, volume string, step int) {
	for _, name := range source.Tokens {
		l.Tokens = append(l.Tokens, Token{Name: name, Volume: volume, Step: step})
	}
}

// Restore records that a volume was filled from a backup, and must keep the restored tokens. The operator has given up the other
// tokens of the replaced copy, which is the zero Copy for a new volume.
func (l *Ledger) Restore(replaced, restored Copy, step int) {
	l.Tokens = slices.DeleteFunc(l.Tokens, func(t Token) bool {
		wasReplaced := t.Volume == replaced.Volume && slices.Contains(replaced.Tokens, t.Name)
		return wasReplaced && !slices.Contains(restored.Tokens, t.Name)
	})
	l.Clone(restored, restored.Volume, step)
}

// Delete records that the operator has deleted a volume whose reclaim policy is Delete.
func (l *Ledger) Delete(volume string, disks []Copy) {
	if !l.Trash {
		l.Tokens = slices.DeleteFunc(l.Tokens, func(t Token) bool { return t.Volume == volume })
		return
	}
	for _, c := range disks {
		if c.Volume == volume {
			l.GiveUp(c)
		}
	}
}

// GiveUp allows a copy to go to the trash. Its tokens are still owed until the trash is emptied.
func (l *Ledger) GiveUp(c Copy) {
	if l.givenUp == nil {
		l.givenUp = map[place]bool{}
	}
	l.givenUp[c.place()] = true
}

// Keep records that the operator uses a copy again.
func (l *Ledger) Keep(c Copy) { delete(l.givenUp, c.place()) }

// DestroyDisk forgets the tokens that only this host has. The view is from before the destruction.
func (l *Ledger) DestroyDisk(host string, v View) {
	l.forget(v, func(c Copy) bool { return c.Host == host })
}

// EmptyTrash forgets the tokens that are only in the trash, if the operator has put them there. The view is from before the
// trash is emptied.
func (l *Ledger) EmptyTrash(v View) {
	l.forget(v, func(c Copy) bool { return v.trashed(c) && l.givenUp[c.place()] })
}

// EraseVolumes is EmptyTrash for some of the volumes.
func (l *Ledger) EraseVolumes(volumes []string, v View) {
	v.Disks = slices.DeleteFunc(slices.Clone(v.Disks), func(c Copy) bool { return !slices.Contains(volumes, c.Volume) })
	l.EmptyTrash(v)
}

// forget drops each token that is in a destroyed copy and in no other listed one. A copy that is not listed does not keep
// the token owed, because it can be what a finished move has yet to remove.
func (l *Ledger) forget(v View, destroyed func(Copy) bool) {
	survives := func(c Copy) bool { return !destroyed(c) && v.listed(c) }
	l.Tokens = slices.DeleteFunc(l.Tokens, func(t Token) bool {
		holders := copiesWith(t, v.Disks)
		return slices.ContainsFunc(holders, destroyed) && !slices.ContainsFunc(holders, survives)
	})
}

// Violations compares the ledger with a view. It reports each kind of violation once for each subject.
func (l *Ledger) Violations(v View) (out []Violation) {
	for _, token := range l.Tokens {
		violation, broken := l.check(token, v)
		if broken && !slices.ContainsFunc(out, violation.Same) {
			out = append(out, violation)
		}
	}
	return append(out, v.violations()...)
}

func (l *Ledger) check(t Token, v View) (violation Violation, broken bool) {
	what := fmt.Sprintf("%s of step %d", t.Name, t.Step)
	holders := copiesWith(t, v.Disks)
	listed := slices.DeleteFunc(slices.Clone(holders), func(c Copy) bool { return !v.listed(c) })
	rightlyPlaced := func(c Copy) bool { return !v.trashed(c) || l.givenUp[c.place()] }
	switch {
	case len(holders) == 0:
		return Violation{Lost, t.Volume, what + " is on no disk; " + v.describe(t.Volume)}, true
	case len(listed) == 0:
		return Violation{Hidden, t.Volume, what + " is on a disk, but no row shows that copy; " + v.describe(t.Volume)}, true
	case !slices.ContainsFunc(listed, rightlyPlaced):
		return Violation{WronglyTrashed, t.Volume, what + " is in the trash, but nobody deleted it; " + v.describe(t.Volume)}, true
	case l.Trash && v.deadEnd(t.Volume):
		return Violation{BadAdvice, t.Volume, what + " is on a disk, but no command leads back to it; " + v.describe(t.Volume)}, true
	}
	return Violation{}, false
}

func copiesWith(t Token, disks []Copy) (out []Copy) {
	for _, c := range disks {
		if c.Volume == t.Volume && slices.Contains(c.Tokens, t.Name) {
			out = append(out, c)
		}
	}
	return out
}
