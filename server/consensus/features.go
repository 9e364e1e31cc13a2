package consensus

import (
	"context"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/compat"
)

// Feature names a rule that takes effect only when all servers know it. The names are on the wire and never change.
type Feature string

// SafeDefaults means that a server protects the marker of package safedefaults, and continues a switch to encryption.
const SafeDefaults Feature = "safe-defaults"

// StandIns means that a server starts stand-ins, and counts them in place of their originals.
const StandIns Feature = "stand-ins"

// ComposeRules means that a server has what composepod.RulesSupportAnnotation stands for, and does not replace a finished pod.
const ComposeRules Feature = "compose-rules"

// Verdicts means that a server understands guard.Automatic, remembers a rejection for a pod's spec, holds the ConfigMaps and
// Secrets of a kept version, and checks sites for holt deploy.
const Verdicts Feature = "verdicts"

// RecoveryPoints means that a server keeps the recovery points and the trash of namespaces, and knows how to restore from them.
const RecoveryPoints Feature = "recovery-points"

// features are the features of this build. No rule here waits for those that v0.4.0 has, but they must stay in the list,
// because a leader of v0.4.0 turns a rule off when a server does not report it. For example, it wakes all sleeping apps.
var features = slices.Concat(released.Features, []Feature{SafeDefaults, StandIns, ComposeRules, Verdicts, RecoveryPoints})

// Knows reports whether the server has the feature.
func (h *Health) Knows(feature Feature) bool {
	return slices.Contains(h.Capabilities.Features, feature)
}

// releasesTimeout limits how long a member that is down delays CheckReleases.
const releasesTimeout = 500 * time.Millisecond

// CheckReleases fails with compat.ErrTooOld if a member is too old. It ignores members that do not answer promptly.
func (g *Group) CheckReleases(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, releasesTimeout)
	defer cancel()
	for _, m := range g.Observe(ctx) {
		if m.Health == nil {
			continue
		}
		if err := compat.CheckFeatures("server "+m.Name, m.Health.Capabilities.Features); err != nil {
			return err
		}
	}
	return nil
}
