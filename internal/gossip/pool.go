package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/sleep"
)

// PortAnnotation of a Node is the port on which its agent gossips. Without it, the agent has the port of the servers.
const PortAnnotation = "holt.dev/gossip-port"

// Probing suits a LAN: a dead member is noticed within about a second and declared dead after about three.
const (
	probeInterval    = 500 * time.Millisecond
	probeTimeout     = 250 * time.Millisecond
	suspicionMult    = 4
	pushPullInterval = 10 * time.Second
	rejoinInterval   = 2 * time.Second
	joinTimeout      = 2 * time.Second
	answerTimeout    = time.Second
	// gossipInterval bounds what a storm of suspicions costs each member. On starved machines, that cost causes further suspicions.
	gossipInterval = 250 * time.Millisecond
	// maxJoins is how many members are joined at once.
	maxJoins = 16
	// reclaimAfter lets a restarted member come back with another address.
	reclaimAfter = time.Second
)

// Config describes this member.
type Config struct {
	// Name is unique in the cluster. It consists of the role and the node's name, for example "agent/worker-1".
	Name string
	// Address is where other members reach this member; Port is ports.Gossip if zero.
	Address string
	Port    int
	// Keys have 32 bytes each. The first key encrypts, and all keys decrypt.
	Keys [][]byte
	// Note is a short text that the other members can read.
	Note string

	transport memberlist.Transport // nil for real sockets
}

// MemberName is the name under which a node of a role is in the pool.
func MemberName(role, node string) string { return role + "/" + node }

// Pool is this process's membership.
type Pool struct {
	list *memberlist.Memberlist
	keys *memberlist.Keyring
	log  *slog.Logger
	port string // the default for addresses without a port

	name, address string // of this member
	isTrue        atomic.Pointer[func(claim string) bool]
	ownNote       atomic.Pointer[string]
	questions     sync.Map // the channel of each open Confirm, by its ID

	mu      sync.Mutex
	alive   map[string]string // addresses by name; a copy, because the library changes its own list while it is read
	liveAt  map[string]int    // how many live members have each address
	last    map[string]string // the last address of every member that has been alive
	notes   map[string]string // of the live members that have one
	changed chan struct{}     // closed and replaced at every change
}

// Start opens the sockets and starts a pool with this member alone. Call Run to find the other members.
func Start(c Config, log *slog.Logger) (*Pool, error) {
	p := &Pool{
		log:     log,
		keys:    &memberlist.Keyring{},
		alive:   map[string]string{},
		last:    map[string]string{},
		liveAt:  map[string]int{},
		notes:   map[string]string{},
		changed: make(chan struct{}),
	}
	p.ownNote.Store(&c.Note)
	if err := p.SetKeys(c.Keys); err != nil {
		return nil, err
	}
	m := memberlist.DefaultLANConfig()
	m.Name = c.Name
	m.BindAddr = c.Address
	m.AdvertiseAddr = c.Address
	if c.Port == 0 {
		c.Port = ports.Gossip
	}
	m.BindPort = c.Port
	m.AdvertisePort = c.Port
	p.port = strconv.Itoa(c.Port)
	p.name = c.Name
	p.address = net.JoinHostPort(c.Address, p.port)
	m.Keyring = p.keys
	m.TCPTimeout = joinTimeout
	m.ProbeInterval = probeInterval
	m.ProbeTimeout = probeTimeout
	m.SuspicionMult = suspicionMult
	m.GossipInterval = gossipInterval
	m.PushPullInterval = pushPullInterval
	m.EnableCompression = false // messages are so small that compressing takes longer than sending
	m.DeadNodeReclaimTime = reclaimAfter
	m.Events = (*events)(p)
	m.Delegate = (*datagrams)(p)
	m.Logger = nil
	m.LogOutput = logWriter{log}
	m.Transport = c.transport
	if m.Transport == nil {
		opened, err := openSockets(p.address, log)
		if err != nil {
			return nil, fmt.Errorf("gossip on %s: %w", p.address, err)
		}
		m.Transport = opened
	}
	list, err := memberlist.Create(m)
	if err != nil {
		_ = m.Transport.Shutdown() // the library may have done so already
		return nil, fmt.Errorf("gossip on %s: %w", p.address, err)
	}
	p.list = list
	return p, nil
}

// Run joins the members at the addresses that known returns, and joins them again whenever one of them is missing,
// until ctx ends. Addresses are hosts with or without a port.
func (p *Pool) Run(ctx context.Context, known func() []string) {
	for {
		p.join(ctx, p.missing(known()))
		if !sleep.UntilBeat(ctx, rejoinInterval) {
			return
		}
	}
}

// join contacts several addresses at once, because a dead one takes joinTimeout and must not delay the others.
// Each join exchanges the whole list of members, so join skips an address that an earlier answer has brought.
func (p *Pool) join(ctx context.Context, addresses []string) {
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, maxJoins)
	for _, address := range addresses {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		wg.Go(func() {
			defer func() { <-slots }()
			if p.hasMemberAt(address) {
				return
			}
			// A failure is only logged, because Run tries the missing addresses again after rejoinInterval.
			if _, err := p.list.Join([]string{address}); err != nil {
				p.log.Debug("gossip: cannot join a member", "address", address, "error", err)
			}
		})
	}
}

// missing returns the known addresses that no live member has. An address without a port gets the pool's port.
func (p *Pool) missing(known []string) []string {
	listed := map[string]bool{}
	var missing []string
	for _, address := range known {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(address, p.port)
		}
		if !listed[address] && !p.hasMemberAt(address) {
			listed[address] = true
			missing = append(missing, address)
		}
	}
	return missing
}

func (p *Pool) hasMemberAt(address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.liveAt[address] > 0
}

// Size returns the number of live members, this member included.
func (p *Pool) Size() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.alive)
}

// Port returns the port on which this member listens.
func (p *Pool) Port() string { return p.port }

// Alive reports whether the pool considers the member alive.
func (p *Pool) Alive(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.alive[name]
	return ok
}

// Answers is like Alive, but also dials the member. After a process exits, the pool considers it alive for a few more
// seconds, while its machine already refuses connections. Answers takes at most answerTimeout.
func (p *Pool) Answers(ctx context.Context, name string) bool {
	p.mu.Lock()
	address, ok := p.alive[name]
	p.mu.Unlock()
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close() // only the connect matters
	}
	// Only a refused connection proves that the process is gone. After a timeout or another error, the pool's view stands.
	return !errors.Is(err, syscall.ECONNREFUSED)
}

// Names returns the names, without the role, of the live members of a role.
func (p *Pool) Names(role string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var names []string
	prefix := MemberName(role, "")
	for member := range p.alive {
		if name, ok := strings.CutPrefix(member, prefix); ok {
			names = append(names, name)
		}
	}
	return names
}

// Ping reports whether the member's process answers one datagram within probeTimeout. If the pool considers the member dead,
// Ping uses its last known address.
// An unknown member or any error counts as no answer.
func (p *Pool) Ping(name string) bool {
	address, err := netip.ParseAddrPort(p.lastAddress(name))
	if err != nil {
		return false
	}
	_, err = p.list.Ping(name, net.UDPAddrFromAddrPort(address))
	return err == nil
}

func (p *Pool) lastAddress(name string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last[name]
}

// Changed returns a channel that is closed when a member joins, leaves or changes.
func (p *Pool) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed
}

// Close shuts down without telling the other members, as in a crash, so that a quick restart goes unnoticed.
func (p *Pool) Close() error { return p.list.Shutdown() }

// Leave tells the other members that this member is leaving for good, which frees its name at once. The caller must still
// call Close.
func (p *Pool) Leave() error { return p.list.Leave(joinTimeout) }

// set records that the member is alive at the address, or dead if the address is empty.
func (p *Pool) set(name, address, note string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if before, ok := p.alive[name]; ok {
		p.liveAt[before]--
		if p.liveAt[before] == 0 {
			delete(p.liveAt, before)
		}
	}
	if address != "" {
		p.liveAt[address]++
		p.alive[name] = address
		p.last[name] = address
	} else {
		delete(p.alive, name)
	}
	delete(p.notes, name)
	if note != "" {
		p.notes[name] = note
	}
	close(p.changed)
	p.changed = make(chan struct{})
}

// events receives memberlist's callbacks. memberlist holds its node lock while it calls them.
type events Pool

func (e *events) NotifyJoin(n *memberlist.Node)  { (*Pool)(e).set(n.Name, n.Address(), string(n.Meta)) }
func (e *events) NotifyLeave(n *memberlist.Node) { (*Pool)(e).set(n.Name, "", "") }
func (e *events) NotifyUpdate(n *memberlist.Node) {
	(*Pool)(e).set(n.Name, n.Address(), string(n.Meta))
}

// logWriter logs memberlist's output at debug level.
type logWriter struct{ log *slog.Logger }

func (w logWriter) Write(line []byte) (int, error) {
	w.log.Debug("gossip", "line", string(line))
	return len(line), nil
}
