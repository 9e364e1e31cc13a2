package copies

// The methods in this file are all changes of a replicated volume's states. Each reports whether the change is allowed,
// and changes nothing otherwise. agent/volume/replicated/DESIGN.md has the rules that they keep.

// Leads reports whether the node is the primary and has a Current copy.
func (s *Spec) Leads(node string) bool {
	own := s.On(node)
	return s.Mirror.Primary == node && own != nil && own.State == Current
}

// NamePrimary is the leader's change. It is safe at any moment, but ends the pods of a primary that is InUse.
func (s *Spec) NamePrimary(node string) bool {
	if c := s.On(node); c == nil || c.State != Current || s.Mirror.Primary == node {
		return false
	}
	s.Mirror.Primary = node
	s.Mirror.InUse = false
	s.Mirror.LossAccepted = false
	return true
}

// Replace is the leader's change. It retires a Stale copy, and adds a Stale copy on a node that has no copy.
// If both nodes are the same, the copy begins anew there.
func (s *Spec) Replace(node, to, secret string) bool {
	old := s.On(node)
	if old == nil || old.State != Stale || s.Mirror.Restored || to != node && s.On(to) != nil {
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

// FencePeer is the primary's change: from now on, only its own copy gets the writes.
func (s *Spec) FencePeer(node string) bool {
	peer := s.PeerOf(node)
	if !s.Leads(node) || peer == nil || s.Mirror.Restored {
		return false
	}
	peer.State = Stale
	s.Mirror.Counter++
	return true
}

// ConfirmPeer is the primary's change: both copies are equal, and both get each write.
// After a restore, either copy may say so.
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

// Join is the change of a copy that is about to be overwritten by its peer. The peer must be Current, unless the record is restored.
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

// AcceptLoss is a person's change: the copy on the node becomes the volume, and the other copy begins anew.
func (s *Spec) AcceptLoss(node, secret string) bool {
	own, peer := s.active(node)
	if own == nil || own.Size == 0 {
		return false
	}
	own.State, own.MoveTo, *peer = Current, "", Copy{Node: peer.Node, ID: s.NextID(), State: Stale}
	*s.Mirror = Mirror{Primary: node, Counter: s.Mirror.Counter + 1, Port: s.Mirror.Port, Secret: secret, LossAccepted: true}
	return true
}

// active returns the node's copy and its peer, or nil twice unless both are there and not Retired.
func (s *Spec) active(node string) (own, peer *Copy) {
	own = s.On(node)
	peer = s.PeerOf(node)
	if own == nil || own.State == Retired || peer == nil {
		return nil, nil
	}
	return own, peer
}
