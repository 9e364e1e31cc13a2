package copies

import (
	"slices"
	"strings"
	"time"
)

// ReplaceAfter is how long the node of a Stale copy may be away before the leader replaces the copy.
const ReplaceAfter = 10 * time.Minute

// Health says whether pods can use a volume, and whether the volume has all its copies.
type Health string

const (
	// Healthy volumes have all their copies Current, on nodes that are Ready.
	Healthy Health = "Healthy"
	// Degraded volumes are replicated, and have one usable copy.
	Degraded Health = "Degraded"
	// Unavailable volumes have no usable copy.
	Unavailable Health = "Unavailable"
)

// Verdict is a volume's health, explained for people.
type Verdict struct {
	Health Health
	// Reason describes each copy that needs attention, with its Problem. It is empty if all is well.
	Reason string
	// Next is the next step. It is empty only if Reason is empty.
	Next string
	// ResolvesItself is set if the next step is to wait.
	ResolvesItself bool
	// Promote is the node to pass to holt volume promote. It is set if the volume may need an administrator's decision.
	Promote string
}

const (
	followProblem = "fix the problem that the node reports, or read the log of its agent"
	checkPorts    = "make sure that the nodes can reach each other on TCP ports 17000 to 19999, also from the pod range if they use WireGuard"
)

// Usable reports whether a pod on the node could open the volume now.
func (s *Spec) Usable(node string, ready func(node string) bool) bool {
	return s.Serves(node) && !s.On(node).Waiting && ready(node)
}

// Health judges the volume. ready reports whether a node exists and is Ready.
func (s *Spec) Health(ready func(node string) bool) Verdict {
	return s.HealthWithLastResort(ready, "see holt volume list for how to restore the volume from a backup")
}

// HealthWithLastResort is Health for a caller that knows the volume's PVC, and can say what to do if no copy comes back.
func (s *Spec) HealthWithLastResort(ready func(node string) bool, lastResort string) Verdict {
	var reasons []string
	if s.Mirror != nil && s.Mirror.Restored {
		reasons = append(reasons, "its record was restored from a backup, and the copies have not reconnected since")
	}
	for _, c := range s.Copies {
		if text := c.describe(ready(c.Node)); text != "" {
			reasons = append(reasons, text)
		}
	}
	judge := s.judgeMirror
	if s.Mirror == nil {
		judge = s.judgeSingle
	}
	v := judge(ready, lastResort)
	v.Reason = strings.Join(reasons, "; ")
	if v.Reason == "" && v.Health != Healthy {
		v.Reason = "a copy is missing from its record"
	} else if v.Reason != "" && v.Next == "" {
		v.Next = followProblem
	}
	return v
}

// describe returns nothing for a copy that needs no attention.
func (c Copy) describe(ready bool) string {
	var facts []string
	switch {
	case c.State == Retired && c.Problem == "":
		return ""
	case c.State == Stale && c.Size == 0:
		facts = append(facts, "has not been synced yet")
	case c.State != Current:
		facts = append(facts, "is "+string(c.State))
	}
	if c.Failed {
		facts = append(facts, "has failed")
	}
	if c.Waiting {
		facts = append(facts, "is waiting for its peer")
	}
	if c.MoveTo != "" {
		facts = append(facts, "is moving to node "+c.MoveTo)
	}
	if c.Problem != "" {
		facts = append(facts, "reports: "+c.Problem)
	}
	switch {
	case !ready && facts == nil:
		return "node " + c.Node + " is not Ready"
	case !ready:
		return "node " + c.Node + " is not Ready, and its copy " + strings.Join(facts, " and ")
	case facts != nil:
		return "the copy on node " + c.Node + " " + strings.Join(facts, " and ")
	}
	return ""
}

func (s *Spec) judgeSingle(ready func(string) bool, lastResort string) Verdict {
	switch own := s.find(func(c Copy) bool { return c.State == Current }); {
	case own == nil:
		return Verdict{Health: Unavailable, Next: lastResort}
	case !ready(own.Node):
		return Verdict{Health: Unavailable, Next: "start node " + own.Node + ", which has the only copy; if the node is permanently lost, " + lastResort}
	case own.Failed:
		return Verdict{Health: Unavailable, Next: "bring the disk image back on node " + own.Node + ", or " + lastResort}
	case own.Problem != "" && s.Capacity == 0:
		return Verdict{Health: Unavailable}
	case s.Arriving() != nil:
		return Verdict{Health: Healthy, Next: "pods cannot start until holt volume move finishes; if that command was interrupted, run it again"}
	}
	return Verdict{Health: Healthy}
}

func (s *Spec) judgeMirror(ready func(string) bool, lastResort string) Verdict {
	pair := slices.DeleteFunc(slices.Clone(s.Copies), func(c Copy) bool { return c.State == Retired })
	if len(pair) != 2 {
		return Verdict{Health: Unavailable, Next: lastResort}
	}
	works := func(c Copy) bool { return ready(c.Node) && !c.Failed }
	usable := func(c Copy) bool { return s.Usable(c.Node, ready) }
	best := pair[0]
	other := pair[1]
	if !usable(best) && works(other) {
		otherIsBetter := usable(other) || !works(best) || other.State == Current
		if otherIsBetter {
			best, other = other, best
		}
	}
	switch {
	case s.Mirror.Restored, !usable(best):
		return s.awaiting(best, other, ready, lastResort)
	case s.Capacity == 0 && best.Problem != "":
		return Verdict{Health: Unavailable}
	case usable(other) && (best.MoveTo != "" || other.MoveTo != ""):
		return Verdict{Health: Healthy, Next: "wait; if the move does not start, check the claim's Events", ResolvesItself: true}
	case usable(other):
		return Verdict{Health: Healthy}
	}
	next, resolvesItself := other.repair(ready(other.Node))
	return Verdict{Health: Degraded, Next: next, ResolvesItself: resolvesItself}
}

// repair is the next step for the unusable copy of a Degraded volume.
func (c Copy) repair(ready bool) (next string, resolvesItself bool) {
	switch {
	case !ready:
		return "start node " + c.Node + "; after 10 minutes the copy is replaced, if a third node has room", false
	case c.Failed:
		return "check the disk of node " + c.Node + "; Holt rebuilds the copy on a third node if possible, otherwise on the same node", false
	case c.Problem != "":
		return followProblem, false
	}
	return "wait for the resync; if it does not start, " + checkPorts, true
}

// awaiting judges a replicated volume whose best copy cannot be used without the other copy.
func (s *Spec) awaiting(best, other Copy, ready func(string) bool, lastResort string) Verdict {
	var steps []string
	for _, c := range []Copy{best, other} {
		needed := c.State == Current || s.Mirror.Restored || best.Waiting
		switch {
		case needed && !ready(c.Node):
			steps = append(steps, "start node "+c.Node)
		case needed && c.Failed:
			steps = append(steps, "bring the disk image back on node "+c.Node)
		}
	}
	resolvesItself := steps == nil
	if resolvesItself {
		steps = []string{"wait until the copies have reconnected, and " + checkPorts}
	}
	v := Verdict{Health: Unavailable, Next: strings.Join(steps, ", and ") + "; if that is impossible, ", ResolvesItself: resolvesItself}
	if !ready(best.Node) || best.Failed || best.Size == 0 {
		v.Next += lastResort
		return v
	}
	v.Promote = best.Node
	v.Next += "holt volume promote --accept-loss uses the copy on node " + best.Node + ", and discards any writes that exist only on node " + other.Node
	if best.State == Joining {
		v.Next += "; that copy is only partly resynced and may hold a broken file system, so prefer a backup"
	}
	return v
}
