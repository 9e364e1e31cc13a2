package copies

// The methods in this file move a volume that is not replicated. Each reports whether the change is allowed.

// Arriving returns the copy that a move is filling, or nil. No pod may use the volume meanwhile.
func (s *Spec) Arriving() *Copy {
	return s.find(func(c Copy) bool { return s.Mirror == nil && c.State == Joining })
}

// BeginMove adds a Joining copy to a volume that has one copy. It runs on a user's request.
func (s *Spec) BeginMove(to string) bool {
	if s.Mirror != nil || len(s.Copies) != 1 || s.Copies[0].State != Current || s.On(to) != nil {
		return false
	}
	s.LastMove = s.NextID()
	s.Copies = append(s.Copies, Copy{Node: to, ID: s.LastMove, State: Joining})
	return true
}

// FinishMove retires the source and makes the target Current. It runs on a user's request, after the Joining copy with this
// ID has been verified.
func (s *Spec) FinishMove(id int64) bool {
	target := s.Arriving()
	if target == nil || target.ID != id || target.Failed {
		return false
	}
	source := s.PeerOf(target.Node)
	if source == nil {
		return false
	}
	source.State = Retired
	target.State = Current
	return true
}

// CancelMove retires the Joining copy. The agent of the source calls it.
func (s *Spec) CancelMove(node string) bool {
	own := s.On(node)
	target := s.Arriving()
	if own == nil || own.State != Current || target == nil {
		return false
	}
	target.State = Retired
	return true
}
