package consensus

import (
	"fmt"
	"slices"

	"github.com/holt-project/holt/fsm"
)

// Capabilities lists the formats, kinds and features that a server's build knows.
// holt member list gets them as a holtapi.Capabilities, so add a new field there too.
type Capabilities struct {
	Log      fsm.Format `json:"log"`
	Snapshot fsm.Format `json:"snapshot"`
	// Resources are the names under which the kinds are stored, sorted.
	Resources []string  `json:"resources"`
	Features  []Feature `json:"features,omitempty"`
}

// CapabilitiesOf returns the capabilities of this build with the kinds of the store.
func CapabilitiesOf(store *fsm.Store) *Capabilities {
	return &Capabilities{Log: fsm.LogFormat(), Snapshot: fsm.SnapshotFormat(), Resources: store.Resources(), Features: features}
}

func (c *Capabilities) knows(resource string) bool {
	_, found := slices.BinarySearch(c.Resources, resource)
	return found
}

// lacks returns the resources that other knows and c does not.
func (c *Capabilities) lacks(other *Capabilities) []string {
	return slices.DeleteFunc(slices.Clone(other.Resources), c.knows)
}

// canRead fails with ErrIncompatible if c cannot read the formats that leader writes.
func (c *Capabilities) canRead(leader *Capabilities) error {
	switch {
	case !c.Log.Reads(leader.Log.Newest):
		return fmt.Errorf("%w: it cannot read log format %d", ErrIncompatible, leader.Log.Newest)
	case !c.Snapshot.Reads(leader.Snapshot.Newest):
		return fmt.Errorf("%w: it cannot read snapshot format %d", ErrIncompatible, leader.Snapshot.Newest)
	}
	return nil
}

// readBy fails with ErrIncompatible unless all members read the formats that c writes.
func (c *Capabilities) readBy(members []Observed) error {
	for _, m := range members {
		reader := &released // all that is certain about a member that does not answer
		if m.Health != nil {
			reader = &m.Health.Capabilities
		}
		if reader.canRead(c) != nil {
			return fmt.Errorf("%w: it writes log format %d and snapshot format %d, which server %s may be unable to read",
				ErrIncompatible, c.Log.Newest, c.Snapshot.Newest, m.Name)
		}
	}
	return nil
}
