package connlimit

import (
	"container/heap"
	"container/list"
)

// pool is a set of connections whose total weight has a limit. The Limiter's lock guards it.
type pool struct {
	limit, weight int
	shares        map[string]*share
	largestFirst  shareHeap
}

// share is the connections of one address or owner.
type share struct {
	pool   *pool
	name   string
	conns  list.List // of *Conn, oldest first
	weight int
	index  int // in largestFirst
}

func (s *share) oldest() *Conn { return s.conns.Front().Value.(*Conn) }

func newPool(limit int) *pool { return &pool{limit: limit, shares: map[string]*share{}} }

// add puts the connection into the named share, with a weight of 1.
func (p *pool) add(c *Conn, name string) {
	s, exists := p.shares[name]
	if !exists {
		s = &share{pool: p, name: name}
		p.shares[name] = s
	}
	c.share = s
	c.element = s.conns.PushBack(c)
	if !exists {
		heap.Push(&p.largestFirst, s)
	}
	p.addWeight(c, 1)
}

func (p *pool) addWeight(c *Conn, weight int) {
	c.weight += weight
	c.share.weight += weight
	p.weight += weight
	heap.Fix(&p.largestFirst, c.share.index)
}

func (p *pool) remove(c *Conn) {
	s := c.share
	s.conns.Remove(c.element)
	s.weight -= c.weight
	p.weight -= c.weight
	c.share = nil
	c.weight = 0
	if s.conns.Len() > 0 {
		heap.Fix(&p.largestFirst, s.index)
		return
	}
	heap.Remove(&p.largestFirst, s.index)
	delete(p.shares, s.name)
}

// shareHeap implements heap.Interface. Of two equal shares, the one with the older connection comes first.
type shareHeap []*share

func (h shareHeap) Len() int { return len(h) }

func (h shareHeap) Less(i, j int) bool {
	if h[i].weight != h[j].weight {
		return h[i].weight > h[j].weight
	}
	return h[i].oldest().serial < h[j].oldest().serial
}

func (h shareHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index = i
	h[j].index = j
}

func (h *shareHeap) Push(value any) {
	s := value.(*share)
	s.index = len(*h)
	*h = append(*h, s)
}

func (h *shareHeap) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return s
}
