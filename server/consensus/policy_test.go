package consensus

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var autopilotNow = time.Unix(1e9, 0)

// ago makes a server that has been silent for so long; 0 is alive.
func ago(id string, voter bool, silent time.Duration) serverState {
	return serverState{id: id, voter: voter, live: silent == 0, lastHeard: autopilotNow.Add(-silent)}
}

func TestDecide(t *testing.T) {
	t.Parallel()
	const (
		dead = 2 * time.Minute
		old  = 10 * time.Minute
	)
	policy := Policy{DeadAfter: time.Minute, MinVoters: 3}
	caughtUp := ago("d", false, 0)
	caughtUp.caughtUp = true
	gone := ago("d", false, dead)
	gone.caughtUp = true
	for name, test := range map[string]struct {
		policy  Policy
		servers []serverState
		want    decision
	}{
		"all well":                     {policy, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, 0)}, decision{}},
		"caught up":                    {policy, []serverState{ago("a", true, 0), caughtUp}, decision{promote: "d"}},
		"not caught up":                {policy, []serverState{ago("a", true, 0), ago("d", false, 0)}, decision{}},
		"caught up, and gone since":    {policy, []serverState{ago("a", true, 0), ago("b", true, 0), gone}, decision{remove: "d"}},
		"promotion comes first":        {policy, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, dead), caughtUp}, decision{promote: "d"}},
		"one of three":                 {policy, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, dead)}, decision{}},
		"one of three and a non-voter": {policy, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, dead), ago("d", false, 0)}, decision{}},
		"one of four":                  {policy, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, dead), ago("d", true, 0)}, decision{remove: "c"}},
		"not yet":                      {policy, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, 59*time.Second), ago("d", true, 0)}, decision{}},
		"two of five at once": {policy, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, dead), ago("d", true, dead+time.Second), ago("e", true, 0)},
			decision{}},
		"two of five, one after the other": {policy, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, dead), ago("d", true, old), ago("e", true, 0)},
			decision{remove: "c"}},
		"another one fails just now": {policy, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, 61*time.Second), ago("d", true, 2*time.Second), ago("e", true, 0)},
			decision{}},
		"a dead non-voter of three": {policy, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, 0), ago("d", false, dead)}, decision{remove: "d"}},
		"switched off":              {Policy{MinVoters: 3}, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, dead), ago("d", true, 0)}, decision{}},
		"fewer are enough":          {Policy{DeadAfter: time.Minute, MinVoters: 1}, []serverState{ago("a", true, 0), ago("b", true, 0), ago("c", true, dead)}, decision{remove: "c"}},
		"never below the majority":  {Policy{DeadAfter: time.Minute, MinVoters: 1}, []serverState{ago("a", true, 0), ago("b", true, dead)}, decision{}},
	} {
		if got := decide(test.policy, "a", test.servers, autopilotNow); got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

// TestDecideKeepsTheMajority lets anything happen to up to nine servers.
func TestDecideKeepsTheMajority(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		p := Policy{
			DeadAfter: time.Duration(rapid.IntRange(1, 100).Draw(t, "dead after")) * time.Second,
			MinVoters: rapid.IntRange(0, 6).Draw(t, "min voters"),
		}
		var servers []serverState
		before := map[string]serverState{}
		for i := range rapid.IntRange(1, 9).Draw(t, "servers") {
			s := ago(fmt.Sprint("s", i), i == 0 || rapid.Bool().Draw(t, "voter"), time.Duration(rapid.IntRange(0, 400).Draw(t, "silent"))*time.Second)
			if i == 0 {
				s = ago("s0", true, 0)
			}
			s.caughtUp = !s.voter && rapid.Bool().Draw(t, "caught up")
			servers = append(servers, s)
			before[s.id] = s
		}
		d := decide(p, "s0", servers, autopilotNow)
		if p := before[d.promote]; d.promote != "" && (p.voter || !p.live || !p.caughtUp) {
			t.Fatalf("promotes %+v", p)
		}
		if d.remove == "" {
			return
		}
		gone := before[d.remove]
		if d.promote != "" || gone.id == "s0" || gone.live || autopilotNow.Sub(gone.lastHeard) < p.DeadAfter {
			t.Fatalf("%+v removes %+v", d, gone)
		}
		voters := 0
		live := 0
		for _, s := range servers {
			if s.voter && s.id != gone.id {
				voters++
				if s.live {
					live++
				}
			}
			if s.id != gone.id && !s.live && s.lastHeard.Equal(gone.lastHeard) {
				t.Fatalf("%s died together with %s", s.id, gone.id)
			}
		}
		if gone.voter && (live < p.MinVoters || 2*live <= voters || 2*live <= voters+1) {
			t.Fatalf("after the removal of %s %d of %d voters live, and %d must", gone.id, live, voters, p.MinVoters)
		}
	})
}
