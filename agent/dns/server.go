package dns

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/network/dnssettings"
)

const (
	// maxUDPSize is the largest UDP answer that crosses common networks without fragmentation (DNS Flag Day 2020).
	maxUDPSize = 1232
	// These limit the resources that clients can tie up.
	maxForwards       = 1024
	maxTCPQueries     = 128
	cacheSize         = 4 << 20
	firstQueryTimeout = 2 * time.Second
	idleTimeout       = 8 * time.Second
)

// Config says which names the server answers.
type Config struct {
	// Addr is the address at which pods ask. It is never used as an upstream.
	Addr netip.Addr
	// Domain is the cluster's domain, such as cluster.local.
	Domain string
	// Internal reports whether an address is in a range of pods or Services. Its reverse name is then never asked upstream.
	// Nil means that there is no such range.
	Internal func(netip.Addr) bool
	// ResolvConf is the file with the node's own resolvers. It is read again when it changes.
	ResolvConf string
	// SettingsWait is how long after New a query for an outside name waits for the first Configure. Without the settings,
	// queries for a stub domain would go to the wrong resolver.
	SettingsWait time.Duration
	// Enter runs f on a thread of the network namespace to serve. Nil means the process's own.
	Enter func(f func() error) error
}

// Server answers questions. Create it with New.
type Server struct {
	cfg       Config
	log       *slog.Logger
	zone      *zone
	forwarder atomic.Pointer[forwarder]
	// packed caches encoded UDP answers by their encoded queries, both without the ID. Any change of the names replaces
	// the cache.
	packed atomic.Pointer[cache[[]byte]]

	configured    chan struct{} // closed by the first Configure
	configureOnce sync.Once
	settingsDue   time.Time
}

// New returns a server that answers SERVFAIL for the cluster's names until the first Update.
func New(cfg Config, log *slog.Logger) *Server {
	if cfg.Enter == nil {
		cfg.Enter = func(f func() error) error { return f() }
	}
	s := &Server{
		cfg:         cfg,
		log:         log,
		zone:        newZone(cfg.Domain, cfg.Addr),
		configured:  make(chan struct{}),
		settingsDue: time.Now().Add(cfg.SettingsWait),
	}
	s.forwarder.Store(newForwarder(cfg, &dnssettings.Settings{}, log))
	s.dropPacked()
	return s
}

func (s *Server) dropPacked() { s.packed.Store(newCache[[]byte](cacheSize)) }

// Update applies the Services that have changed. The first call must include all Services.
func (s *Server) Update(changed []servicefeed.Entry) {
	s.zone.update(changed)
	s.dropPacked()
}

// Configure replaces the administrator's settings and empties the cache.
func (s *Server) Configure(settings *dnssettings.Settings) {
	s.forwarder.Store(newForwarder(s.cfg, settings, s.log))
	s.dropPacked()
	s.configureOnce.Do(func() { close(s.configured) })
}

// awaitSettings waits for the first Configure or for settingsDue, and reports whether the lookup may continue. Unless
// mayWait is set, it returns at once, and returns false until settingsDue.
func (s *Server) awaitSettings(ctx context.Context, mayWait bool) bool {
	left := time.Until(s.settingsDue)
	if left <= 0 {
		return true
	}
	if !mayWait {
		return false
	}
	select {
	case <-s.configured:
	case <-time.After(left):
	case <-ctx.Done():
		return false
	}
	return true
}

// AnswerNow appends the answer to a UDP message to dst, without waiting. It appends nothing if the message gets no
// answer. If ok is false, the caller has to use ServeDatagram. A repeated query allocates nothing.
func (s *Server) AnswerNow(dst, message []byte) (answer []byte, ok bool) {
	if len(message) <= idSize {
		return dst, true
	}
	// Load the cache before the lookup. If the names change meanwhile, the outdated answer goes into the discarded cache.
	packed := s.packed.Load()
	if body, ok := packed.get(message[idSize:]); ok {
		return append(append(dst, message[:idSize]...), body...), true
	}
	var l lookup
	answer = s.handle(context.Background(), &l, message, true)
	if answer != nil && !l.shuffled {
		packed.put(message[idSize:], answer[idSize:], cap(answer), l.expires)
	}
	return append(dst, answer...), !l.deferred
}

// ServeDatagram returns the answer to a UDP message, or nil if the message gets no answer. It may wait for resolvers.
func (s *Server) ServeDatagram(ctx context.Context, message []byte) []byte {
	return s.handle(ctx, &lookup{mayWait: true}, message, true)
}

// ServeConn answers a TCP client until it disconnects or goes idle, or until ctx is canceled. It closes the connection. A
// read or write error is treated as a disconnect, and is not logged.
func (s *Server) ServeConn(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	framed := &dns.Conn{Conn: conn}
	_ = conn.SetDeadline(time.Now().Add(firstQueryTimeout)) // fails only on a closed connection
	for range maxTCPQueries {
		message, err := framed.ReadMsgHeader(nil)
		if err != nil {
			return
		}
		answer := s.handle(ctx, &lookup{mayWait: true}, message, false)
		if answer == nil {
			return
		}
		_ = conn.SetDeadline(time.Now().Add(idleTimeout)) // if the connection is closed, Write fails too
		if _, err := framed.Write(answer); err != nil {
			return
		}
	}
}
