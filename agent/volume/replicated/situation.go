package replicated

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"net/netip"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// situation is a view together with what is needed to act on it.
type situation struct {
	view
	record   *copies.VolumeCopies
	resource drbd.Resource
}

// look reads the kernel's status and combines it with a record, which may be nil. The caller must have read the record
// first. If the status cannot be read, it returns the error with a situation whose kernel status is empty.
func (v *volume) look(record *copies.VolumeCopies) (situation, error) {
	var saved note
	v.locked(func() { saved = v.note })
	s := situation{
		view:     view{node: v.m.cfg.Node, usedHere: v.m.Images.Used(v.name)},
		record:   record,
		resource: drbd.Resource{Minor: saved.Minor, Image: v.m.Images.ImagePath(v.name)},
	}
	if record != nil {
		s.spec = &record.Spec
		s.describe(v.m.cfg.Addresses.of(record))
	}

	devices, err := v.m.cfg.Engine.Status()
	s.kernel = devices[s.resource.Minor]
	metEarlier := saved.Met && s.kernel.Connection != drbd.Down
	s.met = metEarlier || meets(s.kernel)
	s.linkChanged = s.kernel.Connection > drbd.StandAlone && saved.Link != hashOf(s.resource.Link)
	return s, err
}

// describe fills in s.resource from the record. address is this node's address.
func (s *situation) describe(address netip.Addr) {
	r := &s.resource
	own := s.spec.On(s.node)
	peer := s.spec.PeerOf(s.node)
	port := uint16(s.spec.Mirror.Port)
	peerAddress, _ := netip.ParseAddr(peer.Address) // empty until the peer has created its metadata
	r.Minor = int(port)
	r.Size = own.Size
	r.SharedSize = min(own.Size, peer.Size)
	r.Link = drbd.Link{
		Local:  netip.AddrPortFrom(address, port),
		Peer:   netip.AddrPortFrom(peerAddress, port),
		Secret: s.spec.Mirror.Secret,
	}

	// Choose the metadata that Attach writes if the copy has none.
	forced := s.spec.Mirror.LossAccepted && s.spec.Leads(s.node)
	switch {
	case !forced && (own.Address != "" || s.spec.Mirror.Restored):
		// The metadata was created earlier. If it is missing, that is an error, so there is no seed.
	case !forced && own.ID <= 2 && s.spec.Source == "":
		// The first two images start out as zeros. With a common generation, their first resync skips the unwritten blocks.
		hash := fnv.New64a()
		hash.Write([]byte(s.record.UID))
		r.Seed = &drbd.Seed{Generation: hash.Sum64() | 1, Leads: own.ID == 1}
	case own.State == copies.Current:
		r.Seed = &drbd.Seed{Generation: rand.Uint64() | 1, Leads: true}
	default:
		r.Seed = &drbd.Seed{} // the copy needs a full resync
	}
}

// waitsForPeer returns the Problem to report for a copy that is Waiting.
func (s situation) waitsForPeer() string {
	return fmt.Sprintf("it may be missing writes, so it is waiting for the copy on node %s", s.spec.PeerOf(s.node).Node)
}

// whyNotOpen explains why the volume cannot be opened yet. stepErr is the error of the last step, if any.
func (s situation) whyNotOpen(stepErr error) error {
	switch {
	case s.spec == nil && stepErr != nil:
		return stepErr
	case s.spec == nil:
		return errNoRecord
	case !s.spec.Leads(s.node):
		return fmt.Errorf("node %s is the volume's primary; this node will take over when the primary releases the volume or is declared lost",
			s.spec.Mirror.Primary)
	case stepErr != nil:
		return stepErr
	case !s.trusted():
		cause := cmp.Or(s.spec.On(s.node).Problem, s.waitsForPeer())
		return fmt.Errorf("this node's copy is not ready: %s; run holt volume list to see what to do next", cause)
	}
	return errors.New("this node's copy is being promoted")
}
