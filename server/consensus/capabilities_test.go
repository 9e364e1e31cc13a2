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
	if len(released.Resources) != 52 || !slices.IsSorted(released.Resources) {
		t.Error("the table of release v0.1.0 has changed")
	}
	if lacking := this.lacks(&released); len(lacking) > 0 {
		t.Errorf("this build lacks the released resources %v", lacking)
	}
	if err := errors.Join(this.canRead(&released), released.canRead(this)); err != nil {
		t.Error(err)
	}
}

func TestSilentServerIsTheRelease(t *testing.T) {
	var a answer
	if err := json.Unmarshal([]byte(`{"id":"s/1","health":{"last":3,"applied":3,"revision":1,"digest":"d"}}`), &a); err != nil {
		t.Fatal(err)
	}
	c := a.Health.capabilities()
	if !c.knows("deployments.apps") || c.knows("widgets.example.org") {
		t.Errorf("it knows %v", c.Resources)
	}
	next := fsm.Format{Oldest: 1, Newest: 3}
	for _, leader := range []Capabilities{{Log: next, Snapshot: c.Snapshot}, {Log: c.Log, Snapshot: next}} {
		if err := c.canRead(&leader); !errors.Is(err, ErrIncompatible) {
			t.Errorf("with a leader of %+v: %v", leader, err)
		}
	}
}

func TestNewFormatWaitsForAllMembers(t *testing.T) {
	next := &Capabilities{Log: fsm.Format{Oldest: 1, Newest: 3}, Snapshot: released.Snapshot}
	upgraded := Observed{Health: &Health{Capabilities: next}}
	if err := next.readBy([]Observed{upgraded, upgraded}); err != nil {
		t.Error(err)
	}
	for name, health := range map[string]*Health{"silent": nil, "released": {}} {
		if err := next.readBy([]Observed{upgraded, {Health: health}}); !errors.Is(err, ErrIncompatible) {
			t.Errorf("beside a %s member: %v", name, err)
		}
	}
}
