package httpproxy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/internal/sites/routing"
)

const (
	connectTimeout = 5 * time.Second
	avoidDuration  = 5 * time.Second // an endpoint that could not be reached is the last choice for this long
	maxExternals   = 1024            // external names with pooled connections
	// externalLifetime is how long the connections to an external name are used. The agent checks only new connections.
	externalLifetime = time.Minute
)

// externalKey keeps the connections of namespaces apart, because they may dial different addresses.
type externalKey struct{ namespace, address string }

// endpoints holds the destinations of all backends.
type endpoints struct {
	config     *Config
	services   registry[routing.EndpointsKey, *service]
	shares     shares
	activities activities

	mu        sync.Mutex // also serializes changes of services
	externals map[externalKey]*endpoint
	retired   map[routing.EndpointsKey]*time.Timer
	former    []formerEndpoint // the oldest first
}

type service struct {
	endpoints []*endpoint
	turn      atomic.Uint32
}

type endpoint struct {
	config  *Config
	address string
	addr    netip.AddrPort // invalid for an external name
	id      string         // for sticky sessions
	seed    uint64         // for hashing; all nodes have the same
	listed  context.Context
	unlist  context.CancelFunc
	retryAt atomic.Int64 // in Unix nanoseconds; zero while the endpoint is reachable
	// overtakenAt is the time since processStart at which another endpoint last accepted a connection sooner, or zero.
	overtakenAt atomic.Int64
	pool        pool
	spare       atomic.Pointer[net.Conn] // see dialSpare
	openOfPod   *atomic.Int64            // see activities.ofPod
	stats       endpointStats
	// These are set for an external name.
	namespace string
	expires   time.Time
}

func (s *endpoints) newEndpoint(address string, addr netip.AddrPort, key routing.EndpointsKey) *endpoint {
	id := sha256.Sum256([]byte(key.Namespace + "/" + key.Service + "/" + address))
	e := &endpoint{config: s.config, address: address, addr: addr, id: hex.EncodeToString(id[:12]), seed: binary.BigEndian.Uint64(id[:])}
	e.stats.id = rand.Uint64()
	e.openOfPod = s.activities.ofPod(addr.Addr())
	e.pool.share = s.shares.of(key.Namespace)
	e.listed, e.unlist = context.WithCancel(context.Background())
	return e
}

func (s *endpoints) set(key routing.EndpointsKey, addrs []netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setLocked(key, addrs)
}

// retire removes a key after a delay, because a request that matched an older table may still be waiting for its
// authentication or its body.
func (s *endpoints) retire(key routing.EndpointsKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if current := s.services.get(key); current != nil && s.retired[key] == nil {
		s.retired[key] = time.AfterFunc(subrequestTimeout, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.services.get(key) == current {
				s.setLocked(key, nil)
			}
		})
	}
}

// dropRetired keeps a new table from using retired endpoints.
func (s *endpoints) dropRetired(used func() map[routing.EndpointsKey]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.retired {
		if used()[key] {
			s.setLocked(key, nil)
		}
	}
}

func (s *endpoints) setLocked(key routing.EndpointsKey, addrs []netip.AddrPort) {
	if timer := s.retired[key]; timer != nil {
		timer.Stop()
		delete(s.retired, key)
	}
	old := map[netip.AddrPort]*endpoint{}
	next := new(service)
	next.turn.Store(rand.Uint32() / 2)
	if current := s.services.get(key); current != nil {
		next.turn.Store(current.turn.Load())
		for _, e := range current.endpoints {
			old[e.addr] = e
		}
	}
	for _, addr := range slices.Compact(slices.SortedFunc(slices.Values(addrs), netip.AddrPort.Compare)) {
		e := old[addr]
		delete(old, addr)
		if e == nil {
			e = s.newEndpoint(addr.String(), addr, key)
		}
		next.endpoints = append(next.endpoints, e)
	}
	if len(addrs) == 0 {
		s.services.remove(key)
	} else {
		s.services.put(key, next)
	}
	for _, e := range old {
		e.unlist()
		e.pool.close()
		s.keepCounts(key.Namespace, e)
	}
}

func (s *endpoints) close() {
	for key := range s.services.all() {
		s.set(key, nil)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetExternals()
}

func (s *endpoints) forgetExternals() {
	for _, e := range s.externals {
		e.pool.close()
	}
	s.externals = map[externalKey]*endpoint{}
}

func (s *endpoints) external(key externalKey) *endpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch e := s.externals[key]; {
	case e != nil && time.Now().Before(e.expires):
		return e
	case e != nil:
		e.pool.close()
	case s.externals == nil || len(s.externals) >= maxExternals:
		s.forgetExternals()
	}
	e := s.newEndpoint(key.address, netip.AddrPort{}, routing.EndpointsKey{Namespace: key.namespace})
	e.namespace = key.namespace
	e.expires = time.Now().Add(externalLifetime)
	s.externals[key] = e
	return e
}

// byID returns the usable endpoint of a sticky session, or nil.
func (s *endpoints) byID(b *routing.Backend, id string) *endpoint {
	if service := s.services.get(b.Endpoints); service != nil && !b.Invalid {
		for _, e := range service.endpoints {
			if e.id == id && e.worthTrying() {
				return e
			}
		}
	}
	return nil
}

// byHash returns the usable endpoint of a key, or nil. This is rendezvous hashing: a change of the endpoints moves only the
// keys of the endpoints that come or go.
func (s *endpoints) byHash(b *routing.Backend, key string) *endpoint {
	service := s.services.get(b.Endpoints)
	if service == nil {
		return nil
	}
	sum := sha256.Sum256([]byte(key))
	var best, reachable *endpoint
	var bestScore, reachableScore uint64
	for _, e := range service.endpoints {
		score := rand.NewPCG(e.seed, binary.BigEndian.Uint64(sum[:])).Uint64()
		if score >= bestScore {
			best = e
			bestScore = score
		}
		if score >= reachableScore && e.retryAt.Load() == 0 && !e.node().IsLastChoice() {
			reachable = e
			reachableScore = score
		}
	}
	if best.worthTrying() {
		return best
	}
	return reachable
}

func (e *endpoint) avoid() { e.retryAt.Store(time.Now().Add(avoidDuration).UnixNano()) }

// wasOvertaken reports whether a recent dial was given up for a faster one. One lost packet can cause that, so it affects only the
// round robin, and does not move sessions.
func (e *endpoint) wasOvertaken() bool {
	at := time.Duration(e.overtakenAt.Load())
	return at != 0 && time.Since(processStart)-at < avoidDuration
}

// node returns the state of the endpoint's node.
func (e *endpoint) node() silence.State { return e.config.nodes.Of(e.addr.Addr()) }

// suspect reports that an answer from the endpoint is overdue.
func (e *endpoint) suspect() {
	if e.addr.IsValid() && !e.node().IsLastChoice() {
		e.config.Suspect(e.addr.Addr())
	}
}

// worthTrying reports whether a request should go to the endpoint. If its node responds but the endpoint itself was unreachable,
// it lets one request through in each avoidDuration.
func (e *endpoint) worthTrying() bool {
	if e.node().IsLastChoice() {
		return false
	}
	at := e.retryAt.Load()
	if at == 0 {
		return true
	}
	now := time.Now().UnixNano()
	clockStepped := at > now+int64(avoidDuration)
	return (now >= at || clockStepped) && e.retryAt.CompareAndSwap(at, now+int64(avoidDuration))
}

// connectError means that the endpoint got no part of the request.
type connectError struct{ error }

func (e connectError) Unwrap() error { return e.error }

func (e *endpoint) dial(ctx context.Context) (net.Conn, error) {
	if e.addr.IsValid() {
		return e.config.Dial(ctx, "tcp", e.address)
	}
	return e.config.DialExternal(ctx, e.namespace, e.address)
}

// connect dials the endpoint, with TLS if config is set. It gives up when the endpoint is removed.
func (e *endpoint) connect(parent context.Context, f fallback, timeout time.Duration, config *tls.Config, protocols ...string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(parent, cmp.Or(timeout, connectTimeout))
	defer cancel()
	defer context.AfterFunc(e.listed, cancel)()
	conn, err := f.dial(ctx, e)
	if err != nil {
		if _, ok := errors.AsType[overtakenError](err); ok {
			e.overtakenAt.Store(int64(time.Since(processStart)))
		} else if parent.Err() == nil {
			e.avoid()
		}
		return nil, connectError{err}
	}
	e.retryAt.Store(0)
	probeHost(conn) // best effort; the connection also works without keepalives
	conn = e.config.sockets.add(conn, e.addr.Addr())
	if config == nil {
		return conn, nil
	}
	config = config.Clone()
	config.NextProtos = protocols
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(e.address) // the address has just been dialed, so it is valid
	}
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, connectError{err}
	}
	return secure, nil
}
