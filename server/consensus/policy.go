package consensus

import "time"

// Policy says what RunAutopilot may do by itself. The zero value promotes, and removes nobody.
type Policy struct {
	// DeadAfter is how long nobody must have heard of a server until it is taken for dead. Zero removes nobody.
	DeadAfter time.Duration
	// MinVoters is how many live voters must remain when a dead one is removed.
	MinVoters int
	// Alive is a second opinion about the server of that name, beside the leader's own contact. It may be nil.
	Alive func(name string) bool
}

// serverState is one server as the leader sees it.
type serverState struct {
	id    string
	voter bool
	// live says that it has answered the leader just now.
	live bool
	// silent is since when nobody has heard of it; not before this leader began to lead.
	silent time.Time
	// caughtUp says that a non-voter has had everything for a while.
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
	enough := live >= max(p.MinVoters, quorum(voters))
	for _, s := range servers {
		if s.id == self || s.live || now.Sub(s.silent) < p.DeadAfter || s.voter && !enough || together(p, self, servers, s) {
			continue
		}
		return decision{remove: s.id}
	}
	return decision{}
}

// together tells whether another server went silent at about the same time.
func together(p Policy, self string, servers []serverState, dead serverState) bool {
	for _, s := range servers {
		if s.id != dead.id && s.id != self && !s.live && s.silent.Sub(dead.silent).Abs() < p.DeadAfter {
			return true
		}
	}
	return false
}
