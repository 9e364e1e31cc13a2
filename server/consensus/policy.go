package consensus

import "time"

// Policy controls what RunAutopilot may do. With the zero value it promotes non-voters and removes no server.
type Policy struct {
	// DeadAfter is how long a server must be unreachable before it is considered dead. Zero turns removal off.
	DeadAfter time.Duration
	// MinVoters is how many live voters must remain when a dead one is removed.
	MinVoters int
	// Alive gives a second opinion on whether the named server is alive, in addition to the leader's own contact with it.
	// It may be nil.
	Alive func(name string) bool
}

// serverState is one server as the leader sees it.
type serverState struct {
	id    string
	voter bool
	// live is true if it has answered the leader recently.
	live bool
	// lastHeard is when it was last known to be alive. It is never earlier than the start of this leader's term.
	lastHeard time.Time
	// caughtUp is true for a non-voter that has kept up with the log for a while.
	caughtUp bool
}

// decision is at most one change to the configuration. The zero value changes nothing.
type decision struct{ promote, remove string }

// decide returns the next change of the members. self is the leader. It is a pure function.
//
// A dead voter is removed when enough live voters remain, because the cluster then survives more failures. Five voters
// with two dead survive no further failure, but the remaining three survive one. Removing one of three gains nothing,
// and the dead server may be the first to come back.
//
// Servers that went silent together are kept, because that points to a network fault. No server is removed before this
// leader has watched it for DeadAfter.
func decide(p Policy, self string, servers []serverState, now time.Time) decision {
	for _, s := range servers {
		if !s.voter && s.live && s.caughtUp {
			return decision{promote: s.id}
		}
	}
	if p.DeadAfter <= 0 {
		return decision{}
	}
	voters := 0
	live := 0
	for _, s := range servers {
		if s.voter {
			voters++
			if s.live || s.id == self {
				live++
			}
		}
	}
	enoughLiveVoters := live >= max(p.MinVoters, quorum(voters))

	for _, s := range servers {
		isDead := s.id != self && !s.live && now.Sub(s.lastHeard) >= p.DeadAfter
		if !isDead {
			continue
		}
		if s.voter && !enoughLiveVoters {
			continue
		}
		if wentSilentTogether(p, self, servers, s) {
			continue
		}
		return decision{remove: s.id}
	}
	return decision{}
}

// wentSilentTogether reports whether another server went silent at about the same time as dead.
func wentSilentTogether(p Policy, self string, servers []serverState, dead serverState) bool {
	for _, s := range servers {
		if s.id == dead.id || s.id == self || s.live {
			continue
		}
		if s.lastHeard.Sub(dead.lastHeard).Abs() < p.DeadAfter {
			return true
		}
	}
	return false
}
