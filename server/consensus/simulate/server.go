package simulate

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
)

// server is one member of a cluster: an address, a disk, and most of the time a process.
type server struct {
	cluster *cluster
	name    string
	address string
	platter *platter
	dir     string // holds the identity file; everything else is on the simulated disk
	first   bool   // it bootstraps the cluster
	counts  bool   // its log reaches the limits in entries before the limits in bytes

	mu      sync.Mutex
	process *process // guarded by mu; nil while the server is down
	disks   int      // guarded by mu
	closed  bool     // guarded by mu: there will be no other process
}

func newServer(c *cluster, i int, rng *rand.Rand) *server {
	name := fmt.Sprintf("s%d", i)
	s := &server{cluster: c, name: name, address: name + ":1", first: i == 0, counts: i%3 == 1}
	s.platter = newPlatter(rng, func(logs []*raft.Log, before *raft.Log) { c.history.wrote(name, logs, before) })
	s.platter.violation = func(what string) { c.history.violation("%s %s", name, what) }
	s.platter.sprung = func() { c.spawn(func() { s.trapped() }) }
	return s
}

// up returns the running process, once it has started; nil if there is none.
func (s *server) up() *process {
	s.mu.Lock()
	p := s.process
	s.mu.Unlock()
	if p == nil || p.stopping.Load() {
		return nil
	}
	select {
	case <-p.opened:
	default:
		return nil
	}
	if p.member == nil {
		return nil
	}
	return p
}

// start starts a process, unless one exists or the cluster is being closed.
func (s *server) start() {
	s.mu.Lock()
	if s.process != nil || s.closed {
		s.mu.Unlock()
		return
	}
	if s.dir == "" {
		s.disks++
		s.dir = filepath.Join(s.cluster.dir, fmt.Sprintf("%s-%d", s.name, s.disks))
	}
	p := &process{
		server: s, host: s.cluster.net.listen(s.address), store: newStore(),
		dead: make(chan struct{}), opened: make(chan struct{}),
	}
	p.ctx, p.end = context.WithCancel(context.Background())
	s.process = p
	s.mu.Unlock()
	p.open()
}

// take detaches p from the server. It returns false if p is not the server's current process.
func (s *server) take(p *process) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p == nil || s.process != p {
		return false
	}
	s.process = nil
	return true
}

// close shuts the server down gracefully and permanently.
func (s *server) close(ctx context.Context) {
	s.mu.Lock()
	s.closed = true
	p := s.process
	s.mu.Unlock()
	if p != nil {
		p.close(ctx)
	}
}

// current returns the process, whether it has started or not; nil if the server is down.
func (s *server) current() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.process
}

// crash kills a process without warning, and starts another one after a while.
func (s *server) crash(p *process, powerCut bool) {
	if s.end(p, powerCut) {
		s.cluster.spawn(s.comeBack)
	}
}

// end is like crash, but does not restart the server. It returns false if p is not the current process.
func (s *server) end(p *process, powerCut bool) bool {
	if !s.take(p) {
		return false
	}
	p.kill(powerCut)
	late, cancel := context.WithCancel(context.Background())
	cancel()
	s.cluster.spawn(func() { p.close(late) })
	return true
}

// stop shuts the process down gracefully, and starts another one after a while. It may crash during the shutdown.
func (s *server) stop() {
	p := s.up()
	if p == nil || p.stopping.Swap(true) {
		return
	}
	p.close(context.Background())
	if s.take(p) {
		p.kill(false)
		s.comeBack()
	}
}

// comeBack starts the server again after a while.
func (s *server) comeBack() {
	s.cluster.pause(s.cluster.downtime())
	s.start()
}

// wipe gives the server a new, empty disk. The server must be down.
func (s *server) wipe() {
	s.platter.wipe()
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = os.RemoveAll(s.dir) // the parent directory is removed at the end anyway
	s.dir = ""
	s.first = false
}

// trapped cuts the power in the middle of a write, or soon after it.
func (s *server) trapped() {
	s.cluster.pause(s.cluster.between(0, 2*healthySync))
	s.cluster.happened("power cut at a write", s.name)
	s.crash(s.current(), true)
}
