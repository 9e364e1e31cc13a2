package siteprocess

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/agent/sites/httpproxy"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// stableAfter is how long a child must have run to reset restartBackoff.
	stableAfter = 10 * time.Second
	// brokenAfter is how many children in a row must end before they serve, until Broken says so.
	brokenAfter = 3
	// maxWaiting bounds the clients that wait for a child, as the kernel bounds those of a listener.
	maxWaiting = 4096
)

// restartBackoff sets the delay before the next child is started.
var restartBackoff = backoff.Policy{First: 10 * time.Millisecond, Max: 2 * time.Second}

// Silence is the agent's record of the nodes that do not respond. *silence.Record implements and documents it.
type Silence interface {
	Follow(ctx context.Context, apply func(silence.Nodes))
	Suspect(addr netip.Addr)
}

// Config connects a Supervisor with the agent.
type Config struct {
	Launch Launch
	// DialExternal is called for the child, with its arguments. See httpproxy.Config.
	DialExternal func(ctx context.Context, namespace, address string) (net.Conn, error)
	// Permits reports whether network policies let sites reach a backend. The child gets only such endpoints.
	Permits func(backend netip.AddrPort) bool
	// Changed is called when a child has started serving or has exited. It must not block.
	Changed func()
	// Wake gets the child's requests, which it must not trust. It must not block, and may be nil.
	Wake func(appsleep.WakeRequest)
	// Silence gets the child's reports, and its state is passed to the child.
	Silence Silence
	// Warn records an Event about the node.
	Warn      func(reason, message string)
	AccessLog io.Writer
	Log       *slog.Logger
}

// State is a table and the Secrets that it refers to. Nothing in it may change after Set.
type State struct {
	Table        *routing.Table
	Settings     httpproxy.Settings // without AccessLog; a format turns the log on
	Certificates map[string]KeyPair
	Users        map[string][]byte
	Challenges   map[string][]byte // the data of the Secret of open ACME challenges
}

// KeyPair has the files of a TLS Secret.
type KeyPair struct{ Certificate, Key []byte }

// listener is compared by pointer, because both a port and a descriptor number can be reused.
type listener struct{ fd int }

// Supervisor holds what the child must serve. Its setters return at once.
type Supervisor struct {
	cfg     Config
	wake    chan struct{}
	queries chan query
	output  output

	mu        sync.Mutex
	state     State
	endpoints map[routing.EndpointsKey][]netip.AddrPort
	stale     map[routing.EndpointsKey]bool // the child may have other endpoints for these keys
	marks     map[types.NamespacedName]appsleep.Mark
	silence   silence.Nodes
	listeners map[uint16]*listener
	waiting   []int // clients, the oldest first; only Run's goroutine removes and closes them
	full      bool  // a client was closed since waiting was last empty
	stopped   bool

	version, applied uint64 // count the changes
	pid              int    // of the child that serves, or 0
	failedStarts     int
	lastError        error         // nil while a child serves, and before the first child has exited
	progressed       chan struct{} // is closed and replaced when the fields above change
}

// New returns a Supervisor. No child starts until Run is called.
func New(cfg Config) *Supervisor {
	if cfg.Wake == nil {
		cfg.Wake = func(appsleep.WakeRequest) {}
	}
	return &Supervisor{
		cfg:        cfg,
		wake:       make(chan struct{}, 1),
		queries:    make(chan query),
		progressed: make(chan struct{}),
		output:     output{log: cfg.Log, accessLog: cfg.AccessLog},
		state:      State{Table: &routing.Table{}},
		endpoints:  map[routing.EndpointsKey][]netip.AddrPort{},
		stale:      map[routing.EndpointsKey]bool{},
		marks:      map[types.NamespacedName]appsleep.Mark{},
		listeners:  map[uint16]*listener{},
	}
}

// Run keeps a child running until ctx ends. Then the child stops accepting, and finishes its requests.
func (s *Supervisor) Run(ctx context.Context) {
	defer s.close()
	var follower sync.WaitGroup
	defer follower.Wait()
	follower.Go(func() { s.cfg.Silence.Follow(ctx, s.setSilence) })
	for delay := restartBackoff.First; ctx.Err() == nil; delay = restartBackoff.Next(delay) {
		began := time.Now()
		err := runSession(ctx, s)
		if ctx.Err() != nil {
			if err != nil {
				s.cfg.Log.Warn("the site process did not stop cleanly", "error", err)
			}
			return
		}
		s.noteEnd(err)
		if time.Since(began) > stableAfter {
			delay = restartBackoff.First
		}
		sleep.For(ctx, delay)
	}
}

// noteEnd logs and records that the child has exited. err is nil if the child exited cleanly, which is still unexpected.
func (s *Supervisor) noteEnd(err error) {
	if err == nil {
		err = errTerminated
	}
	s.cfg.Log.Error("the site process exited; restarting it", "error", err)
	s.cfg.Warn("SiteProcessEnded", fmt.Sprintf("The site process exited and is being restarted: %v", err))
	s.progress(func() {
		if s.pid == 0 {
			s.failedStarts++
		}
		s.pid = 0
		s.applied = 0
		s.lastError = err
	})
	s.cfg.Changed()
}

func (s *Supervisor) close() {
	s.progress(func() {
		for _, l := range s.listeners {
			closeFD(l.fd)
		}
		for _, fd := range s.waiting {
			closeFD(fd)
		}
		clear(s.listeners)
		s.waiting = nil
		s.pid = 0
		s.stopped = true
	})
}

// progress runs change under the lock, and wakes the callers of Flush.
func (s *Supervisor) progress(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	close(s.progressed)
	s.progressed = make(chan struct{})
}

// change runs change under the lock, and wakes the session so that it sends the result to the child.
func (s *Supervisor) change(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.version++
	notify(s.wake)
}

func notify(signal chan<- struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}

// Set replaces the state, which must have a new table. The caller sets the new table's endpoints first, and removes the old
// ones afterwards.
func (s *Supervisor) Set(state State) { s.change(func() { s.state = state }) }

// SetEndpoints replaces the endpoints of a key.
func (s *Supervisor) SetEndpoints(key routing.EndpointsKey, addrs []netip.AddrPort) {
	s.change(func() {
		s.endpoints[key] = addrs
		s.stale[key] = true
		if len(addrs) == 0 {
			delete(s.endpoints, key)
		}
	})
}

func (s *Supervisor) setSilence(nodes silence.Nodes) { s.change(func() { s.silence = nodes }) }

// PermitsChanged checks all endpoints against Config.Permits again.
func (s *Supervisor) PermitsChanged() {
	s.change(func() {
		for key := range s.endpoints {
			s.stale[key] = true
		}
	})
}

// Listen takes over the listener of a port that has none. The socket stays open while no child runs. It closes l even if it
// fails.
func (s *Supervisor) Listen(port uint16, l net.Listener) error {
	fd, err := detach(l)
	if err != nil {
		return err
	}
	s.change(func() {
		if s.stopped {
			closeFD(fd)
		} else {
			s.listeners[port] = &listener{fd}
		}
	})
	return nil
}

// Close closes a port's listener. The port is free after Flush. Connections outlive their listener.
func (s *Supervisor) Close(port uint16) {
	s.change(func() {
		if l := s.listeners[port]; l != nil {
			closeFD(l.fd)
			delete(s.listeners, port)
		}
	})
}

// ServeConn takes a client's connection over. Its local address selects the table's listeners. If it cannot be queued for
// the child, it is closed, and a warning is logged for the first of a series.
func (s *Supervisor) ServeConn(conn net.Conn) {
	fd, err := detach(conn)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && !s.stopped && len(s.waiting) < maxWaiting {
		s.waiting = append(s.waiting, fd)
		notify(s.wake)
		return
	}
	closeFD(fd)
	if !s.full && !s.stopped {
		s.cfg.Log.Warn("dropping connections to the address of a Gateway", "waiting", len(s.waiting), "error", err)
	}
	s.full = true
}

// Flush waits for the child, and reports whether it has applied all changes. It does not wait for a child that must restart.
func (s *Supervisor) Flush(ctx context.Context) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	targetVersion := s.version
	for s.applied < targetVersion {
		if s.lastError != nil || s.stopped || ctx.Err() != nil {
			return false
		}
		progressed := s.progressed
		s.mu.Unlock()
		select {
		case <-progressed:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	return true
}

// Broken returns the last error if several children in a row have exited without serving.
func (s *Supervisor) Broken() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failedStarts < brokenAfter {
		return nil
	}
	return s.lastError
}
