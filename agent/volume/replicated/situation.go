package replicated

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"net/netip"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/contract/copies"
)

// situation is a view, with what is needed to act on it.
type situation struct {
	view
	record   *copies.VolumeCopies
	resource drbd.Resource
}

// look reads the kernel. The caller has read the record, which may be nil.
func (v *volume) look(record *copies.VolumeCopies) (situation, error) {
	var noted note
	v.locked(func() { noted = v.note })
	s := situation{view: view{node: v.m.cfg.Node, wanted: v.m.Images.Used(v.name)}, record: record,
		resource: drbd.Resource{Minor: noted.Minor, Image: v.m.Images.ImagePath(v.name)}}
	if record != nil {
		s.spec = &record.Spec
		s.describe(v.m.cfg.Address)
	}
	devices, err := v.m.cfg.Engine.Status()
	s.kernel = devices[s.resource.Minor]
	s.met = noted.Met && s.kernel.Connection != drbd.Down || meets(s.kernel)
	s.relink = s.kernel.Connection > drbd.StandAlone && noted.Link != hashOf(s.resource.Link)
	return s, err
}

// describe fills the resource from the record.
func (s *situation) describe(address netip.Addr) {
	r := &s.resource
	own := s.spec.On(s.node)
	peer := s.spec.PeerOf(s.node)
	port := uint16(s.spec.Mirror.Port)
	peerAddress, _ := netip.ParseAddr(peer.Address) // it is empty until the peer has its metadata
	r.Minor, r.Size, r.SharedSize = int(port), own.Size, min(own.Size, peer.Size)
	r.Link = drbd.Link{Local: netip.AddrPortFrom(address, port), Peer: netip.AddrPortFrom(peerAddress, port), Secret: s.spec.Mirror.Secret}
	switch accepted := s.spec.Mirror.LossAccepted && s.spec.Leads(s.node); {
	case !accepted && (own.Address != "" || s.spec.Mirror.Restored): // the metadata was made, and must not be made again
	case !accepted && own.ID <= 2 && s.spec.Source == "": // the first two images are zeros, so their first resync skips the zeros
		hash := fnv.New64a()
		hash.Write([]byte(s.record.UID))
		r.Seed = &drbd.Seed{Generation: hash.Sum64() | 1, Leads: own.ID == 1}
	case own.State == copies.Current:
		r.Seed = &drbd.Seed{Generation: rand.Uint64() | 1, Leads: true}
	default:
		r.Seed = &drbd.Seed{}
	}
}

// waitsForPeer is the Problem of a copy that is Waiting.
func (s situation) waitsForPeer() string {
	return fmt.Sprintf("it may lack writes, and waits for the copy on node %s", s.spec.PeerOf(s.node).Node)
}

// whyClosed explains why the volume is not open. failure is the error of the last step.
func (s situation) whyClosed(failure error) error {
	switch {
	case s.spec == nil:
		return cmp.Or(failure, errors.New("the agent has not got the volume's record yet"))
	case !s.spec.Leads(s.node):
		return fmt.Errorf("node %s is the volume's primary; the leader names this node when that one has closed the volume, or is lost", s.spec.Mirror.Primary)
	case failure != nil:
		return failure
	case !s.trusted():
		return errors.New("this node's copy is not ready: " + cmp.Or(s.spec.On(s.node).Problem, s.waitsForPeer()) + "; holt volume list has the next step")
	}
	return errors.New("this node's copy is being promoted")
}
