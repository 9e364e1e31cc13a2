package copies

import (
	"strings"
	"testing"
)

func TestHealth(t *testing.T) {
	on := func(node string, state State) Copy { return Copy{Node: node, State: state, Size: 1} }
	failed := func(c Copy) Copy {
		c.Failed = true
		return c
	}
	saying := func(c Copy) Copy {
		c.Problem = "no luck"
		return c
	}
	waiting := func(c Copy) Copy {
		c.Waiting = true
		return c
	}
	sized := func(all ...Copy) Spec { return Spec{Capacity: 1, Copies: all} }
	replicated := func(all ...Copy) Spec { return Spec{Capacity: 1, Copies: all, Mirror: &Mirror{Primary: "a"}} }
	restored := func(s Spec) Spec {
		s.Mirror.Restored = true
		return s
	}
	unmade := func(s Spec) Spec {
		s.Capacity = 0
		return s
	}
	a := on("a", Current)
	b := on("b", Current)
	for name, c := range map[string]struct {
		spec                  Spec
		away                  string
		health                Health
		reason, next, promote string
	}{
		"sized":                {sized(a), "", Healthy, "", "", ""},
		"sized, moved":         {sized(on("a", Retired), b), "a", Healthy, "", "", ""},
		"sized, moving":        {sized(a, on("b", Joining)), "", Healthy, "node b is Joining", "holt volume move", ""},
		"sized, a problem":     {sized(saying(a)), "", Healthy, "node a reports: no luck", "the problem that the node reports", ""},
		"sized, never made":    {unmade(sized(saying(a))), "", Unavailable, "no luck", "the problem that the node reports", ""},
		"sized, away":          {sized(a), "a", Unavailable, "node a is not Ready", "start node a", ""},
		"sized, failed":        {sized(failed(a)), "", Unavailable, "has failed", "backup", ""},
		"no copy":              {sized(), "", Unavailable, "a copy is missing", "backup", ""},
		"replicated":           {replicated(a, b, on("c", Retired)), "c", Healthy, "", "", ""},
		"moving":               {replicated(a, Copy{Node: "b", State: Current, MoveTo: "c"}), "", Healthy, "is moving to node c", "wait", ""},
		"new":                  {replicated(a, Copy{Node: "b", State: Stale}), "", Degraded, "not been synced yet", "wait for the resync", ""},
		"primary away":         {replicated(a, b), "a", Degraded, "node a is not Ready", "start node a", ""},
		"standby away":         {replicated(a, on("b", Stale)), "b", Degraded, "its copy is Stale", "10 minutes", ""},
		"disk failed":          {replicated(failed(a), b), "", Degraded, "node a has failed", "disk of node a", ""},
		"split brain":          {replicated(a, saying(on("b", Stale))), "", Degraded, "is Stale and reports: no luck", "the problem that the node reports", ""},
		"last copy away":       {replicated(a, on("b", Stale)), "a", Unavailable, "node b is Stale", "exist only on node a", "b"},
		"last copy failed":     {replicated(failed(a), on("b", Joining)), "", Unavailable, "has failed", "broken file system", "b"},
		"peer never filled":    {replicated(a, Copy{Node: "b", State: Stale}), "a", Unavailable, "not Ready", "backup", ""},
		"both away":            {replicated(a, b), "ab", Unavailable, "node b is not Ready", "start node a, and start node b", ""},
		"one back of two":      {replicated(a, waiting(b)), "a", Unavailable, "is waiting for its peer", "--accept-loss", "b"},
		"restored":             {restored(replicated(a, b)), "", Unavailable, "backup", "wait until", "a"},
		"restored, one away":   {restored(replicated(a, on("b", Stale))), "b", Unavailable, "have not reconnected", "start node b", "a"},
		"restored, b is ahead": {restored(replicated(on("a", Stale), waiting(b))), "", Unavailable, "backup", "--accept-loss", "b"},
	} {
		got := c.spec.Health(func(node string) bool { return !strings.Contains(c.away, node) })
		has := func(text, part string) bool { return strings.Contains(text, part) && (text == "") == (part == "") }
		if got.Health != c.health || !has(got.Reason, c.reason) || !has(got.Next, c.next) || got.Promote != c.promote {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
