package rotateapi

import "slices"

// Path answers a GET, and a POST of a Step, with a Status.
const Path = "/holt/v1/rotation"

// Status is a rotation with what it waits for.
type Status struct {
	State
	// Waiting counts everything that the rotation is waiting for, and Waits lists the first of these.
	Waits   []Wait `json:"waits,omitempty"`
	Waiting int    `json:"waiting,omitempty"`
}

// Step asks for the phase after From. It changes nothing if the rotation is in another phase, or has to wait.
type Step struct {
	From Phase `json:"from,omitempty"`
	// Keys are the keys to replace. They count only in the step that begins a rotation.
	Keys  []string `json:"keys,omitempty"`
	Force bool     `json:"force,omitempty"`
}

// Wait is one thing that keeps the next phase from beginning.
type Wait struct {
	// For is KIND/NAME.
	For string `json:"for"`
	Why string `json:"why"`
	// Optional says that Step.Force does not wait for it.
	Optional bool `json:"optional,omitempty"`
}

// The keys that can be rotated. CA includes the front proxy's CA.
const (
	CA     = "ca"
	Gossip = "gossip"
	Token  = "token"
)

// Keys lists them, sorted.
var Keys = []string{CA, Gossip, Token}

// Phase is how far a rotation is. The values are stored.
type Phase string

const (
	// None means that no rotation is under way.
	None Phase = ""
	// Add trusts the new keys, while the old keys sign.
	Add Phase = "add"
	// Use signs with the new keys, and still trusts the old keys.
	Use Phase = "use"
	// Drop trusts only the new keys.
	Drop Phase = "drop"
)

// Next returns the phase that follows.
func (p Phase) Next() Phase { return map[Phase]Phase{None: Add, Add: Use, Use: Drop}[p] }

// State is a rotation. The zero value means that none is under way.
type State struct {
	Phase Phase    `json:"phase,omitempty"`
	Keys  []string `json:"keys,omitempty"`
}

// Has reports whether the rotation replaces the key.
func (s State) Has(key string) bool { return slices.Contains(s.Keys, key) }
