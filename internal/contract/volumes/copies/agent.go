package copies

import (
	"errors"
	"reflect"
	"slices"
)

// Removable reports whether the node's agent should remove its copy. That is the case if the volume is being deleted, or if
// the copy is Retired and every remaining copy is known to be good.
func (v *VolumeCopies) Removable(node string) bool {
	own := v.Spec.On(node)
	if own == nil {
		return false
	}
	if v.DeletionTimestamp != nil {
		return true
	}
	unsettled := func(c Copy) bool { return c.State != Retired && (c.State != Current || c.Failed) }
	restored := v.Spec.Mirror != nil && v.Spec.Mirror.Restored
	return own.State == Retired && !restored && !slices.ContainsFunc(v.Spec.Copies, unsettled)
}

// CheckAgentWrite returns an error unless the agent of a node may change the record old to the Spec next.
// An agent reports on its own copy, removes that copy, cancels a move, or makes one change of mirror.go.
func CheckAgentWrite(old *VolumeCopies, next *Spec, node string) error {
	if old.Spec.On(node) == nil {
		return errors.New("the node has no copy of the volume")
	}
	noChange := func(*Spec, string) bool { return true }
	changes := []func(*Spec, string) bool{noChange, (*Spec).CancelMove}
	if old.Spec.Mirror != nil {
		changes = append(changes, (*Spec).FencePeer, (*Spec).ConfirmPeer, (*Spec).Join)
	}
	for _, change := range changes {
		want := old.Spec.Clone()
		if !change(&want, node) {
			continue
		}
		if next.On(node) != nil {
			takeReport(&want, next, node)
		} else if old.Removable(node) {
			want.Copies = slices.DeleteFunc(want.Copies, func(c Copy) bool { return c.Node == node })
		}
		if want.equal(*next) {
			return nil
		}
	}
	return errors.New("a node may only report on its own copy, and only the primary or the target of a resync may change a copy's state")
}

// takeReport copies the fields that the node's agent owns.
func takeReport(to, from *Spec, node string) {
	own := to.On(node)
	reported := from.On(node)
	own.Size = reported.Size
	own.Problem = reported.Problem
	own.Failed = reported.Failed
	own.Waiting = reported.Waiting
	own.Address = reported.Address
	if own.State == Current {
		to.Capacity = max(to.Capacity, from.Capacity)
	}
	if to.Mirror != nil && from.Mirror != nil && to.Mirror.Primary == node {
		to.Mirror.InUse = from.Mirror.InUse
		to.Mirror.LossAccepted = to.Mirror.LossAccepted && from.Mirror.LossAccepted
	}
}

func (s Spec) equal(other Spec) bool {
	same := slices.Equal(s.Copies, other.Copies)
	s.Copies = nil
	other.Copies = nil
	return same && reflect.DeepEqual(s, other)
}
