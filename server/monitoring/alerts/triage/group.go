package triage

import (
	"github.com/holt-project/holt/internal/holtapi"
)

// harm is a level, reduced to the differences that are worth another message.
type harm int

const (
	harmless harm = iota
	risky
	impaired
	down
)

func harmOf(level holtapi.Level) harm {
	switch level {
	case holtapi.LevelProgressing, holtapi.LevelHealthy, holtapi.LevelAsleep, holtapi.LevelFinished, holtapi.LevelIdle:
		return harmless
	case holtapi.LevelAtRisk:
		return risky
	case holtapi.LevelDown:
		return down
	}
	return impaired
}

// group is a problem that gets its own alert, together with the problems that it explains.
type group struct {
	root    holtapi.Problem
	members []holtapi.Problem
	// hiddenCause is the ID of the problem at the end of the root's chain of causes, if the receiver may not see that one.
	hiddenCause string
}

// level is the level of the root. A risk that already harms other objects counts as degraded.
func (g *group) level() holtapi.Level {
	if g.root.Level != holtapi.LevelAtRisk {
		return g.root.Level
	}
	for _, member := range g.members {
		if harmOf(member.Level) > risky {
			return holtapi.LevelDegraded
		}
	}
	return holtapi.LevelAtRisk
}

// groupByCause folds each problem into the last of its causes that can be sent to the receiver. A cause that sends no alert,
// such as a cordoned node, therefore hides nothing. The groups are in the order of the problems.
func groupByCause(problems []holtapi.Problem, covers func(namespace string) bool) []*group {
	byID := make(map[string]holtapi.Problem, len(problems))
	for _, p := range problems {
		byID[p.ID] = p
	}
	sendable := func(p holtapi.Problem) bool {
		return !p.Advisory && harmOf(p.Level) != harmless && covers(p.Namespace)
	}
	var groups []*group
	byRoot := map[string]*group{}
	for _, p := range problems {
		if !sendable(p) {
			continue
		}
		root := p
		hiddenCause := ""
		for _, cause := range causesOf(p, byID) {
			hiddenCause = ""
			if sendable(cause) {
				root = cause
			} else if !covers(cause.Namespace) {
				hiddenCause = cause.ID
			}
		}
		g := byRoot[root.ID]
		if g == nil {
			g = &group{root: root, hiddenCause: hiddenCause}
			byRoot[root.ID] = g
			groups = append(groups, g)
		}
		if p.ID != root.ID {
			g.members = append(g.members, p)
		}
	}
	return groups
}

// causesOf follows CausedBy for as long as it leads to listed problems. A cycle explains nothing, so it yields no causes.
func causesOf(p holtapi.Problem, byID map[string]holtapi.Problem) []holtapi.Problem {
	const maxCauses = 16
	var causes []holtapi.Problem
	for len(causes) < maxCauses {
		cause, listed := byID[p.CausedBy]
		if p.CausedBy == "" || !listed {
			return causes
		}
		causes = append(causes, cause)
		p = cause
	}
	return nil
}
