package network

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
)

// The table has these sets for each family. A destination is an address, a protocol and a port.
const (
	proxiedSet    = "proxied"    // destinations that go to the listeners
	exposedSet    = "exposed"    // destinations whose address need not be the node's
	restrictedSet = "restricted" // destinations that only some sources may reach
	allowedSet    = "allowed"    // a restricted destination and a range of sources
	reservedSet   = "reserved"   // addresses that are never forwarded
	heldSet       = "held"       // destinations whose handshakes wait for the proxy
	nodesSet      = "nodes"      // the addresses of the peers that send unencrypted pod traffic
)

// elementsPerMessage keeps a list of elements, up to 100 bytes each, below the 64 KiB of a netlink attribute.
const elementsPerMessage = 600

// element is a key in the kernel's form. Only an interval has an end.
type element struct{ key, end string }

// destinationElement pads the protocol and the port to four bytes each.
func destinationElement(protocol uint8, to netip.AddrPort) element {
	return element{key: string(append(to.Addr().AsSlice(), protocol, 0, 0, 0, byte(to.Port()>>8), byte(to.Port()), 0, 0))}
}

type set struct {
	name     string // without the family
	family   int
	header   *nftables.Set
	elements map[element]bool
	changes  map[element]bool // not sent yet: true to add, false to delete
}

type sets []*set

func newSets(families []netip.Addr) (all sets) {
	for _, like := range families {
		address := nftables.TypeIPAddr
		if like.Is6() {
			address = nftables.TypeIP6Addr
		}
		add := func(name string, key nftables.SetDatatype) {
			header := &nftables.Set{
				Table:         table,
				Name:          nameFor(name, like),
				ID:            uint32(len(all) + 1),
				KeyType:       key,
				Interval:      name == allowedSet,
				Concatenation: name == allowedSet,
			}
			all = append(all, &set{name: name, family: familyOf(like), header: header, elements: map[element]bool{}})
		}
		for _, name := range []string{proxiedSet, exposedSet, restrictedSet, heldSet} {
			add(name, nftables.MustConcatSetType(address, nftables.TypeInetProto, nftables.TypeInetService))
		}
		add(allowedSet, nftables.MustConcatSetType(address, nftables.TypeInetProto, nftables.TypeInetService, address))
		add(reservedSet, address)
		add(nodesSet, address)
	}
	return all
}

// put adds or removes elements in the set of like's family. It ignores a family that the node lacks.
func (all sets) put(name string, like netip.Addr, present bool, elements ...element) {
	i := slices.IndexFunc(all, func(s *set) bool { return s.name == name && s.family == familyOf(like) })
	if i < 0 || !like.IsValid() {
		return
	}
	for _, e := range elements {
		all[i].put(e, present)
	}
}

func (s *set) put(e element, present bool) {
	if s.elements[e] == present {
		return
	}
	if present {
		s.elements[e] = true
	} else {
		delete(s.elements, e)
	}
	if _, undone := s.changes[e]; undone {
		delete(s.changes, e)
		return
	}
	if s.changes == nil {
		s.changes = map[element]bool{}
	}
	s.changes[e] = present
}

func (all sets) changed() bool {
	return slices.ContainsFunc(all, func(s *set) bool { return len(s.changes) > 0 })
}

func (all sets) forgetChanges() {
	for _, s := range all {
		s.changes = nil
	}
}

// queueChanges adds each set's changes to the transaction. It continues after a failure and returns all errors together, in
// which case the transaction must not be sent.
func (all sets) queueChanges(c *nftables.Conn) (err error) {
	for _, s := range all {
		var added, deleted []element
		for e, present := range s.changes {
			if present {
				added = append(added, e)
			} else {
				deleted = append(deleted, e)
			}
		}
		deleteErr := s.queue(c.SetDeleteElements, deleted)
		addErr := s.queue(c.SetAddElements, added)
		err = errors.Join(err, deleteErr, addErr)
	}
	return err
}

func (s *set) queue(message func(*nftables.Set, []nftables.SetElement) error, elements []element) error {
	for chunk := range slices.Chunk(elements, elementsPerMessage) {
		list := make([]nftables.SetElement, len(chunk))
		for i, e := range chunk {
			list[i].Key = []byte(e.key)
			list[i].KeyEnd = []byte(e.end)
		}
		if err := message(s.header, list); err != nil {
			return err
		}
	}
	return nil
}

// intact reports whether the kernel's set has the wanted elements. A set that cannot be read is not intact.
func (s *set) intact(c *nftables.Conn) bool {
	have, err := c.GetSetElements(s.header)
	if err != nil || len(have) != len(s.elements) {
		return false
	}
	for _, e := range have {
		if !s.elements[element{key: string(e.Key), end: string(e.KeyEnd)}] {
			return false
		}
	}
	return true
}
