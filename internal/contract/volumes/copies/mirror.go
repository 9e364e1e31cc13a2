package copies

// The methods in this file are the state transitions of a replicated volume. Each reports whether the transition is allowed,
// and changes nothing if it is not. See agent/volume/replicated/DESIGN.md for the rules that they follow.

// Leads reports whether the node is the primary and has a Current copy.
func (s *Spec) Leads(node string) bool {
	own := s.On(node)
	return s.Mirror.Primary == node && own != nil && own.State == Current
}

// NamePrimary makes the node the primary. The leader calls it. It is safe at any moment, but it kills the pods of an old
// primary that is InUse.
func (s *Spec) NamePrimary(node string) bool {
	if c := s.On(node); c == nil || c.State != Current || s.Mirror.Primary == node {
		return false
	}
	s.Mirror.Primary = node
	s.Mirror.InUse = false
	s.Mirror.LossAccepted = false
	return true
}

// Replace retires a Stale copy, and adds a Stale copy on a node that has none yet. If node and to are the same, the copy is
// recreated in place. The leader calls it.
func (s *Spec) Replace(node, to, secret string) bool {
	old := s.On(node)
	targetIsTaken := to != node && s.On(to) != nil
	if old == nil || old.State != Stale || s.Mirror.Restored || targetIsTaken {
		return false
	}
	next := Copy{Node: to, ID: s.NextID(), State: Stale}
	s.Mirror.Secret = secret
	if to == node {
		*old = next
		return true
	}
	old.State = Retired
	old.MoveTo = ""
	s.Copies = append(s.Copies, next)
	return true
}

// NextID returns the ID for a new copy.
func (s *Spec) NextID() int64 {
	id := s.LastMove
	for _, c := range s.Copies {
		id = max(id, c.ID)
	}
	return id + 1
}

// FencePeer marks the peer Stale, so that later writes only need to reach the primary's copy. The primary calls it.
func (s *Spec) FencePeer(node string) bool {
	peer := s.PeerOf(node)
	if !s.Leads(node) || peer == nil || s.Mirror.Restored {
		return false
	}
	peer.State = Stale
	s.Mirror.Counter++
	return true
}

// ConfirmPeer records that both copies are identical and receive every write. The primary calls it, but after a restore
// either node may.
func (s *Spec) ConfirmPeer(node string) bool {
	own, peer := s.active(node)
	if own == nil || !s.Leads(node) && !s.Mirror.Restored {
		return false
	}
	own.State = Current
	peer.State = Current
	s.Mirror.Restored = false
	return true
}

// Join records that the node's copy is about to be overwritten by its peer. That node calls it. The peer must be Current,
// unless the record was restored from a backup.
func (s *Spec) Join(node string) bool {
	own, peer := s.active(node)
	if own == nil || peer.State != Current && !s.Mirror.Restored {
		return false
	}
	own.State = Joining
	peer.State = Current
	s.Mirror.Restored = false
	s.Mirror.Counter++
	return true
}

// AcceptLoss makes the copy on the node the authoritative one, and replaces the other copy with an empty one. Only an
// administrator asks for this, because writes that only the other copy has are lost.
func (s *Spec) AcceptLoss(node, secret string) bool {
	own, peer := s.active(node)
	if own == nil || own.Size == 0 {
		return false
	}
	own.State = Current
	own.MoveTo = ""
	*peer = Copy{Node: peer.Node, ID: s.NextID(), State: Stale}
	*s.Mirror = Mirror{Primary: node, Counter: s.Mirror.Counter + 1, Port: s.Mirror.Port, Secret: secret, LossAccepted: true}
	return true
}

// active returns the node's copy and its peer. Both results are nil unless both copies exist and neither is Retired.
func (s *Spec) active(node string) (own, peer *Copy) {
	own = s.On(node)
	peer = s.PeerOf(node)
	if own == nil || own.State == Retired || peer == nil {
		return nil, nil
	}
	return own, peer
}
