package siteprocess

import (
	"context"
	"errors"
	"hash/maphash"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The child spreads its dials over lanes by their address, so that an unresponsive host delays few other hosts. Each
	// namespace can use only a few lanes, and cannot choose which.
	dialLanes        = 64
	dialsPerLane     = 64
	lanesOfNamespace = 4
	maxDialTime      = time.Minute
	// maxDialText bounds each argument of a dial. A host name has at most 253 bytes.
	maxDialText = 512
)

// dialed is the agent's answer. fd is noFD after an error.
type dialed struct {
	result dialResult
	fd     int
}

// dialer dials for the child, in the agent.
type dialer struct {
	dial    func(ctx context.Context, namespace, address string) (net.Conn, error)
	results chan<- dialed
	open    atomic.Int32
	running sync.WaitGroup
}

// start dials in the background. It returns false if the child has exceeded its limit of concurrent dials. The result goes
// to d.results, with the error's text if the dial failed.
func (d *dialer) start(ctx context.Context, r dialRequest) bool {
	// Allow twice the child's limit, because a dial may still be counted here after the child has received its result.
	if d.open.Add(1) > 2*dialLanes*dialsPerLane {
		return false
	}
	d.running.Go(func() {
		defer d.open.Add(-1)
		limited, cancel := context.WithTimeout(ctx, min(r.Timeout, maxDialTime))
		defer cancel()
		answer := dialed{dialResult{ID: r.ID}, noFD}
		conn, err := d.dial(limited, r.Namespace, r.Address)
		if err == nil {
			answer.fd, err = detach(conn)
		}
		if err != nil {
			answer.result.Error = err.Error()
		}
		select {
		case d.results <- answer:
		case <-ctx.Done():
			closeFD(answer.fd)
		}
	})
	return true
}

// remoteDialer asks the agent to dial, in the child.
type remoteDialer struct {
	send  func(report) error
	lanes [dialLanes]chan struct{}
	seed  maphash.Seed

	mu      sync.Mutex
	lastID  uint64
	pending map[uint64]func(net.Conn, error)
}

func newRemoteDialer(send func(report) error) *remoteDialer {
	d := &remoteDialer{send: send, seed: maphash.MakeSeed(), pending: map[uint64]func(net.Conn, error){}}
	for i := range d.lanes {
		d.lanes[i] = make(chan struct{}, dialsPerLane)
	}
	return d
}

func (d *remoteDialer) laneOf(namespace, address string) uint64 {
	return (maphash.String(d.seed, namespace) + maphash.String(d.seed, address)%lanesOfNamespace) % dialLanes
}

func (d *remoteDialer) dial(ctx context.Context, namespace, address string) (net.Conn, error) {
	if max(len(namespace), len(address)) > maxDialText {
		return nil, errors.New("the host name is too long")
	}
	lane := d.lanes[d.laneOf(namespace, address)]
	select {
	case lane <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	type answer struct {
		conn net.Conn
		err  error
	}
	answered := make(chan answer)
	r := dialRequest{Namespace: namespace, Address: address, Timeout: maxDialTime}
	if deadline, ok := ctx.Deadline(); ok {
		r.Timeout = time.Until(deadline)
	}
	d.mu.Lock()
	d.lastID++
	r.ID = d.lastID
	d.pending[r.ID] = func(conn net.Conn, err error) {
		<-lane
		select {
		case answered <- answer{conn, err}:
		case <-ctx.Done():
			if conn != nil {
				_ = conn.Close() // it was never used
			}
		}
	}
	d.mu.Unlock()
	if err := d.send(report{Dial: &r}); err != nil {
		return nil, err // the agent is gone
	}
	select {
	case a := <-answered:
		return a.conn, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// finish delivers the agent's result to the dial that waits for it.
func (d *remoteDialer) finish(r dialResult, socket *os.File) {
	d.mu.Lock()
	deliver := d.pending[r.ID]
	delete(d.pending, r.ID)
	d.mu.Unlock()
	if r.Error != "" {
		deliver(nil, errors.New(r.Error))
	} else {
		deliver(connOf(socket))
	}
}
