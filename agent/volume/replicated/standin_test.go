package replicated

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/sleep"
)

const tick = 100 * time.Millisecond

// standIn lets a pair run in virtual time, behind two Engines.
type standIn struct {
	mu sync.Mutex
	pair
	cut      bool // the link
	links    [2]drbd.Link
	handlers [2]*handler
	// released counts how often the waiting writes of a device have ended without reaching the peer.
	released [2]int
}

// handler is a question that waits for its answer.
type handler struct {
	question drbd.Question
	shownTo  *side
}

// change changes the pair, and starts the handlers for its new questions.
func (s *standIn) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.d
	f()
	for i, d := range s.d {
		if d.asks != before[i].asks {
			s.handlers[i] = nil
			if d.asks != none {
				s.handlers[i] = &handler{question: d.asks.name()}
			}
		}
	}
}

// linksMatch reports whether each side dials the address on which the other one listens, with the same secret.
func (s *standIn) linksMatch() bool {
	return s.links[0] == drbd.Link{Local: s.links[1].Peer, Peer: s.links[1].Local, Secret: s.links[1].Secret}
}

// run does what the kernel does by itself.
func (s *standIn) run(ctx context.Context) {
	for sleep.For(ctx, 5*tick) {
		s.change(func() {
			if s.resync(0) || s.resync(1) || s.cut || !s.linksMatch() {
				return
			}
			switch s.handshake() {
			case splitBrain:
				s.handlers = [2]*handler{{question: drbd.SplitBrain}, {question: drbd.SplitBrain}}
			case acknowledged:
				s.released[0]++
				s.released[1]++
				s.drop()
			}
		})
	}
}

// awaitWrite is a program's write, which waits while the device is frozen.
func (s *standIn) awaitWrite(ctx context.Context, i int) error {
	var began int
	s.change(func() { began = s.released[i] })
	for {
		var done, waits bool
		s.change(func() {
			done = s.released[i] != began
			if !done {
				done, _ = s.write(i)
			}
			waits = s.d[i].Frozen || s.d[i].Linked()
		})
		if done {
			return nil
		}
		if !waits || !sleep.For(ctx, tick) {
			return errors.New("input/output error")
		}
	}
}

// side is the Engine of one agent. It does nothing after its context has ended.
type side struct {
	*standIn
	ctx      context.Context
	i, minor int
}

func (s *side) Status() (devices map[int]drbd.Status, err error) {
	s.change(func() { devices = map[int]drbd.Status{s.minor: s.d[s.i].Status} })
	return devices, s.ctx.Err()
}

func (s *side) Calls() (calls []drbd.Call, err error) {
	s.change(func() {
		h := s.handlers[s.i]
		if h == nil || h.shownTo == s || s.ctx.Err() != nil {
			return
		}
		h.shownTo = s
		calls = []drbd.Call{{Minor: s.minor, Question: h.question, Answer: func(yes bool) {
			s.change(func() {
				if s.handlers[s.i] == h && s.ctx.Err() == nil {
					s.handlers[s.i] = nil
					s.answer(s.i, yes)
				}
			})
		}}}
	})
	return calls, nil
}

func (s *side) Do(command drbd.Command, r drbd.Resource) error {
	ok := false
	s.change(func() {
		d := s.d[s.i]
		if s.ctx.Err() != nil || d.promoting || command == drbd.Attach && d.Connection != drbd.Down ||
			d.Connection == drbd.Down && command != drbd.Attach && command != drbd.Remove {
			return
		}
		ok = s.do(s.i, command)
		switch command {
		case drbd.Abandon:
			s.released[s.i]++
		case drbd.Connect:
			s.links[s.i] = r.Link
		}
	})
	for waits := command == drbd.Promote && ok; waits; waits = waits && sleep.For(s.ctx, tick) {
		s.change(func() {
			waits = s.d[s.i].promoting
			ok = s.d[s.i].Primary
		})
	}
	if !ok {
		return errors.New("the kernel refuses")
	}
	return nil
}
