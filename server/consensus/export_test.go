package consensus

// ReportFeatures makes the server report these features, as another release would. No other server may be asking it.
func (s *Server) ReportFeatures(features ...Feature) { s.members.capabilities.Features = features }
