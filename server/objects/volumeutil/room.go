package volumeutil

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/kinds"
)

// Room counts the bytes that nodes have left for disk images: in one view, and after the changes of one plan.
// It is not safe for concurrent use.
type Room struct {
	view    fsm.View
	offers  map[string]*nodeOffer
	planned map[string]*copies.Spec
	held    *holdings
}

// nodeOffer is a node's offer, in which Bytes is what is left of size.
type nodeOffer struct {
	copies.Offer
	size int64
}

// NewRoom returns the room in a view. It reads a node's offer and records when it first needs them.
func NewRoom(v fsm.View) *Room {
	return &Room{view: v, offers: map[string]*nodeOffer{}, planned: map[string]*copies.Spec{}, held: newHoldings()}
}

// SharedRoom lets the plans of one view see the space that the others took. It keeps no view alive. The zero value is ready.
type SharedRoom struct {
	revision uint64
	counts   Room // without a view
}

// In returns the room in a view, less what earlier plans of that view have taken.
func (s *SharedRoom) In(v fsm.View) *Room {
	if s.counts.offers == nil || s.revision != v.Revision() {
		s.revision = v.Revision()
		s.counts = *NewRoom(fsm.View{})
	}
	return &Room{view: v, offers: s.counts.offers, planned: s.counts.planned, held: s.counts.held}
}

// Reserved returns the bytes that the disk images on a node have, or are about to get.
func Reserved(v fsm.View, node string) (bytes int64) {
	for o := range v.ByIndex(copies.Store, kinds.ByCopy, node) {
		bytes += o.Value.(*copies.VolumeCopies).Spec.ReservedOn(node)
	}
	return bytes
}

func (r *Room) offer(node string) *nodeOffer {
	if r.offers[node] == nil {
		var offer nodeOffer
		if n := Node(r.view, node); n != nil {
			offer.Offer = copies.OfferOf(n)
		}
		offer.size = offer.Bytes
		offer.Bytes -= Reserved(r.view, node)
		r.offers[node] = &offer
	}
	return r.offers[node]
}

// Node returns the node, or nil.
func Node(v fsm.View, name string) *corev1.Node {
	return get[*corev1.Node](v, fsm.Key{Resource: "nodes", Name: name})
}

// Namespace returns the namespace, or nil.
func Namespace(v fsm.View, name string) *corev1.Namespace {
	return get[*corev1.Namespace](v, fsm.Key{Resource: "namespaces", Name: name})
}

// Free returns the bytes that a node has left. They are negative if its offer has shrunk below its disk images.
func (r *Room) Free(node string) int64 { return r.offer(node).Bytes }

// Take counts the Spec that a plan writes to the named record, which may be new.
func (r *Room) Take(name string, spec *copies.Spec) {
	old := r.spec(name)
	for _, c := range spec.Copies {
		r.offer(c.Node).Bytes -= spec.ReservedOn(c.Node) - old.ReservedOn(c.Node)
	}
	r.planned[name] = spec
}

// spec returns the planned or stored Spec of a record, or an empty Spec.
func (r *Room) spec(name string) *copies.Spec {
	if spec := r.planned[name]; spec != nil {
		return spec
	}
	if record := Record(r.view, name); record != nil {
		return &record.Spec
	}
	return &copies.Spec{}
}

// Refusal returns why a node cannot hold a new copy of the volume, or "". The text follows the words "node NAME".
func (r *Room) Refusal(node string, spec *copies.Spec) string {
	if why := r.offer(node).Refusal(spec); why != "" {
		return why
	}
	return leakRefusal(r.view, node, spec)
}
