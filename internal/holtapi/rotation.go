package holtapi

import "slices"

// PathRotation answers a GET, and a POST of a RotationStep, with a RotationStatus.
const PathRotation = "/holt/v1/rotation"

// RotationStatus is a rotation with what it waits for.
type RotationStatus struct {
	RotationState
	// Waiting counts everything that the rotation is waiting for, and Waits lists the first of these.
	Waits   []RotationWait `json:"waits,omitempty"`
	Waiting int            `json:"waiting,omitempty"`
}

// RotationStep asks for the phase after From. It changes nothing if the rotation is in another phase, or has to wait.
type RotationStep struct {
	From RotationPhase `json:"from,omitempty"`
	// Keys are the keys to replace. They count only in the step that begins a rotation.
	Keys  []string `json:"keys,omitempty"`
	Force bool     `json:"force,omitempty"`
}

// RotationWait is one thing that keeps the next phase from beginning.
type RotationWait struct {
	// For is KIND/NAME.
	For string `json:"for"`
	Why string `json:"why"`
	// Optional says that RotationStep.Force does not wait for it.
	Optional bool `json:"optional,omitempty"`
}

// The keys that can be rotated. KeyCA includes the front proxy's CA.
const (
	KeyCA     = "ca"
	KeyGossip = "gossip"
	KeyToken  = "token"
)

// RotatableKeys lists them, sorted.
var RotatableKeys = []string{KeyCA, KeyGossip, KeyToken}

// RotationPhase is how far a rotation is. The values are stored.
type RotationPhase string

const (
	// PhaseNone means that no rotation is under way.
	PhaseNone RotationPhase = ""
	// PhaseAdd trusts the new keys, while the old keys sign.
	PhaseAdd RotationPhase = "add"
	// PhaseUse signs with the new keys, and still trusts the old keys.
	PhaseUse RotationPhase = "use"
	// PhaseDrop trusts only the new keys.
	PhaseDrop RotationPhase = "drop"
)

// Next returns the phase that follows.
func (p RotationPhase) Next() RotationPhase {
	return map[RotationPhase]RotationPhase{PhaseNone: PhaseAdd, PhaseAdd: PhaseUse, PhaseUse: PhaseDrop}[p]
}

// RotationState is a rotation. The zero value means that none is under way.
type RotationState struct {
	Phase RotationPhase `json:"phase,omitempty"`
	Keys  []string      `json:"keys,omitempty"`
}

// Has reports whether the rotation replaces the key.
func (s RotationState) Has(key string) bool { return slices.Contains(s.Keys, key) }
