package consensus

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// The gate lets released kinds and the present formats pass unchecked. A build that drops a kind or writes a newer format
// needs more than that: see internal/upgrade/DESIGN.md.
func TestThisBuildRunsBesideTheRelease(t *testing.T) {
	this := CapabilitiesOf(fsm.New(kinds.Builtin().Schema(), 0))
	if len(released.Resources) != 66 || !slices.IsSorted(released.Resources) {
		t.Error("the table of release v0.4.0 has changed")
	}
	if lacking := this.lacks(&released); len(lacking) > 0 {
		t.Errorf("this build lacks the released resources %v", lacking)
	}
	if err := errors.Join(this.canRead(&released), released.canRead(this)); err != nil {
		t.Error(err)
	}
}

// A leader of v0.4.0 turns off the rule of each feature that a server's health does not list.
func TestHealthListsTheFeaturesThatTheReleaseReads(t *testing.T) {
	this := CapabilitiesOf(fsm.New(kinds.Builtin().Schema(), 0))
	data, err := json.Marshal(Health{Capabilities: *this})
	if err != nil {
		t.Fatal(err)
	}
	var health struct {
		Capabilities struct{ Features []string }
	}
	if err := json.Unmarshal(data, &health); err != nil {
		t.Fatal(err)
	}
	for _, feature := range []string{"fencing-witnesses", "object-staging", "key-rotation", "disk-images", "pod-ranges", "alerts", "users", "sleep"} {
		if !slices.Contains(health.Capabilities.Features, feature) {
			t.Errorf("%s is missing from %v", feature, health.Capabilities.Features)
		}
	}
}

func TestAServerMustReadTheLeadersFormats(t *testing.T) {
	c := released
	next := fsm.Format{Oldest: 1, Newest: 3}
	for _, leader := range []Capabilities{{Log: next, Snapshot: c.Snapshot}, {Log: c.Log, Snapshot: next}} {
		if err := c.canRead(&leader); !errors.Is(err, ErrIncompatible) {
			t.Errorf("with a leader of %+v: %v", leader, err)
		}
	}
}

func TestNewFormatWaitsForAllMembers(t *testing.T) {
	next := &Capabilities{Log: fsm.Format{Oldest: 1, Newest: 3}, Snapshot: released.Snapshot}
	upgraded := Observed{Health: &Health{Capabilities: *next}}
	if err := next.readBy([]Observed{upgraded, upgraded}); err != nil {
		t.Error(err)
	}
	for name, health := range map[string]*Health{"silent": nil, "released": {Capabilities: released}} {
		if err := next.readBy([]Observed{upgraded, {Health: health}}); !errors.Is(err, ErrIncompatible) {
			t.Errorf("beside a %s member: %v", name, err)
		}
	}
}
