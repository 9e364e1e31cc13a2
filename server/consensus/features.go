package consensus

import (
	"context"
	"fmt"
	"slices"
)

// Feature names a rule that takes effect only when all servers know it. The names are on the wire and never change.
type Feature string

// FencingWitnesses is the rule that a leader considers only fenced pods dead, and asks their node's witnesses first.
const FencingWitnesses Feature = "fencing-witnesses"

// KeyRotation means that a server follows a rotation of the CA, and keeps its cluster's ID afterwards.
const KeyRotation Feature = "key-rotation"

// DiskImages means that a server provisions and schedules the volumes of the classes sized and replicated.
const DiskImages Feature = "disk-images"

// PodRanges means that a server assigns subnets of added pod ranges, and keeps other addresses out of these ranges.
const PodRanges Feature = "pod-ranges"

// Alerts means that a server sends alerts, and hides the Secret with the URLs of their receivers.
const Alerts Feature = "alerts"

// Sleep means that a server stops the pods of idle apps, and wakes them when a node asks.
const Sleep Feature = "sleep"

// features are the features of this build.
var features = []Feature{FencingWitnesses, ObjectStaging, KeyRotation, DiskImages, PodRanges, Alerts, Users, Sleep}

// Knows reports whether the server has the feature.
func (h *Health) Knows(feature Feature) bool {
	return slices.Contains(h.capabilities().Features, feature)
}

// AllKnow fails with ErrIncompatible unless every member answers and reports the feature.
func (s *Server) AllKnow(ctx context.Context, feature Feature) error {
	for _, m := range s.members.observe(ctx, s.store) {
		switch {
		case m.Health == nil:
			return fmt.Errorf("%w: server %s does not answer and may not support %s: start it, or remove it with holt member remove",
				ErrIncompatible, m.Name, feature)
		case !m.Health.Knows(feature):
			return fmt.Errorf("%w: server %s does not support %s: upgrade it first", ErrIncompatible, m.Name, feature)
		}
	}
	return nil
}
