package copies

// Loss says what a volume loses with a node, as the rest of a sentence. It is empty if the volume loses nothing.
func (s *Spec) Loss(node string) string {
	own := s.On(node)
	peer := s.PeerOf(node)
	switch {
	case own == nil || own.State == Retired:
		return ""
	case s.Mirror == nil && own.State == Joining: // the target of an unfinished move
		return ""
	case s.Mirror == nil:
		return "loses its data"
	case peer != nil && s.Serves(peer.Node) && !s.Mirror.Restored:
		return "loses one of its two copies"
	}
	return "loses its only Current copy"
}
