package copies

import (
	"errors"
	"reflect"
	"slices"
)

// Removable reports whether the agent of a node is to remove its copy.
func (v *VolumeCopies) Removable(node string) bool {
	own := v.Spec.On(node)
	unsettled := func(c Copy) bool { return c.State != Retired && (c.State != Current || c.Failed) }
	restored := v.Spec.Mirror != nil && v.Spec.Mirror.Restored
	return own != nil && (v.DeletionTimestamp != nil || own.State == Retired && !restored && !slices.ContainsFunc(v.Spec.Copies, unsettled))
}

// CheckAgentWrite returns an error unless the agent of a node may change the record old to the Spec next.
// An agent reports on its own copy, removes that copy, cancels a move, or makes one change of mirror.go.
func CheckAgentWrite(old *VolumeCopies, next *Spec, node string) error {
	if old.Spec.On(node) == nil {
		return errors.New("the node has no copy of the volume")
	}
	changes := []func(*Spec, string) bool{func(*Spec, string) bool { return true }, (*Spec).CancelMove}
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
	return errors.New("a node may only report on its own copy, and change states as the primary or as the target of a resync")
}

// takeReport copies the fields that the node's agent owns.
func takeReport(to, from *Spec, node string) {
	own := to.On(node)
	said := from.On(node)
	own.Size = said.Size
	own.Problem = said.Problem
	own.Failed = said.Failed
	own.Waiting = said.Waiting
	own.Address = said.Address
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
