package gossip

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/memberlist"
)

// resendInterval is how often a question is sent again until it is answered.
const resendInterval = 100 * time.Millisecond

// datagram is a question if it has a claim. Otherwise it is the answer "yes" to the question with that ID.
type datagram struct {
	ID    uint64 `json:"id"`
	To    string `json:"to,omitempty"`    // the member's name, because another machine may have its address now
	From  string `json:"from,omitempty"`  // the address for the answer
	Claim string `json:"claim,omitempty"` // opaque to this package
}

// Answer sets the function that tells other members whether a claim is true. It must not block.
func (p *Pool) Answer(isTrue func(claim string) bool) { p.isTrue.Store(&isTrue) }

func (p *Pool) holds(claim string) bool {
	isTrue := p.isTrue.Load()
	return isTrue != nil && (*isTrue)(claim)
}

// Confirm reports whether the member found the claim true at some moment during the call. A member stays silent about a
// false claim, so Confirm keeps asking until ctx is done. If the pool considers the member dead, Confirm uses its last known
// address.
func (p *Pool) Confirm(ctx context.Context, name, claim string) bool {
	question := datagram{ID: rand.Uint64(), To: name, From: p.address, Claim: claim}
	yes := make(chan struct{})
	p.questions.Store(question.ID, yes)
	defer p.questions.Delete(question.ID)
	tick := time.NewTicker(resendInterval)
	defer tick.Stop()
	for {
		if name != p.name {
			p.send(p.lastAddress(name), question)
		} else if p.holds(claim) {
			return true
		}
		select {
		case <-yes:
			return true
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
}

// send drops errors, because the question is repeated.
func (p *Pool) send(address string, d datagram) {
	if data, err := json.Marshal(d); err == nil && address != "" {
		_ = p.list.SendToAddress(memberlist.Address{Addr: address}, data)
	}
}

// datagrams receives memberlist's user messages.
type datagrams Pool

// NotifyMsg handles another member's question or answer. It drops a datagram that cannot be parsed.
func (m *datagrams) NotifyMsg(data []byte) {
	p := (*Pool)(m)
	var d datagram
	if err := json.Unmarshal(data, &d); err != nil {
		return
	}
	switch {
	case d.Claim == "":
		if yes, ok := p.questions.LoadAndDelete(d.ID); ok {
			close(yes.(chan struct{}))
		}
	case d.To == p.name && p.holds(d.Claim):
		// send ignores errors, because the other member repeats its question.
		p.send(d.From, datagram{ID: d.ID})
	}
}

func (*datagrams) GetBroadcasts(int, int) [][]byte { return nil }
func (*datagrams) LocalState(bool) []byte          { return nil }
func (*datagrams) MergeRemoteState([]byte, bool)   {}
