package httpproxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// remotePod is a pod on a node of its own. It answers /slow only after release.
type remotePod struct {
	site     *site
	addr     netip.AddrPort
	listener *net.TCPListener
	requests atomic.Int32
	release  func()

	mu    sync.Mutex
	conns []*net.TCPConn
}

func (s *site) remotePod() *remotePod {
	l := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}))
	released := make(chan struct{})
	p := &remotePod{site: s, addr: addrPort(l.Addr()), listener: l, release: sync.OnceFunc(func() { close(released) })}
	server := &http.Server{
		Protocols: protocols(true, true),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			p.requests.Add(1)
			if r.URL.Path == "/slow" {
				<-released
			}
			echo("remote")(w, r)
		}),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.conns = append(p.conns, c.(*net.TCPConn))
			return ctx
		},
	}
	go server.Serve(l)
	s.t.Cleanup(func() {
		p.release()
		server.Close()
	})
	s.endpoints("web", p.addr)
	return p
}

func (p *remotePod) cutPower() {
	testkit.RequireRoot(p.site.t)
	p.mu.Lock()
	defer p.mu.Unlock()
	nstest.DropPackets(p.site.t, p.listener)
	for _, c := range p.conns {
		nstest.DropPackets(p.site.t, c)
	}
}

func (p *remotePod) setNode(state silence.State) {
	p.site.proxy.SetSilence(silence.Nodes{{Prefix: netip.PrefixFrom(p.addr.Addr(), 32), Value: state}})
}

// beSilentWhenSuspected plays the agent's record, whose probes get no answer.
func (p *remotePod) beSilentWhenSuspected() {
	p.site.proxy.config.Suspect = func(addr netip.Addr) {
		if addr == p.addr.Addr() {
			p.setNode(silence.State{Silent: true})
		}
	}
}

// sendSlow returns once the pod is working on a request.
func (p *remotePod) sendSlow(method string) <-chan reply {
	before := p.requests.Load()
	replies := make(chan reply, 1)
	go func() { replies <- p.site.send(method+" /slow", strings.NewReader("body")) }()
	eventually(p.site.t, "the pod has the request", func() bool { return p.requests.Load() > before })
	return replies
}

func (s *site) nearbyPod() netip.AddrPort { return s.start(&http.Server{Handler: echo("nearby")}) }

// eachBackendProtocol runs a test in which the kernel's own timeout cannot end a request.
func eachBackendProtocol(t *testing.T, test func(t *testing.T, s *site, rule *routing.Rule)) {
	t.Parallel()
	for name, isHTTP2 := range map[string]bool{"HTTP1": false, "HTTP2": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, Config{ackTimeout: time.Hour})
			rule := &routing.Rule{Backends: to("web"), Timeouts: routing.Timeouts{Connect: time.Hour}}
			rule.Backends[0].HTTP2 = isHTTP2
			s.route(rule)
			test(t, s, rule)
		})
	}
}

func TestOverdueDialIsOvertaken(t *testing.T) {
	eachBackendProtocol(t, func(t *testing.T, s *site, _ *routing.Rule) {
		first := s.remotePod()
		second := s.remotePod()
		first.cutPower()
		second.cutPower()
		s.endpoints("web", first.addr, second.addr, s.nearbyPod())
		for range 3 {
			equal(t, "body", s.send("POST /", strings.NewReader("body")).want(200, "Pod: nearby").body, "body")
		}
	})
}

func TestSilentNodeIsTheLastChoice(t *testing.T) {
	eachBackendProtocol(t, func(t *testing.T, s *site, _ *routing.Rule) {
		remote := s.remotePod()
		remote.setNode(silence.State{Silent: true})
		s.get("/").want(200, "Pod: remote")
		s.endpoints("web", remote.addr, s.nearbyPod())
		for range 4 {
			s.get("/").want(200, "Pod: nearby")
		}
		remote.setNode(silence.State{})
		eventually(t, "the node is used again", func() bool { return s.get("/").header.Get("Pod") == "remote" })
	})
}

func TestUnacknowledgedRequestMovesOnceItsNodeIsSilent(t *testing.T) {
	eachBackendProtocol(t, func(t *testing.T, s *site, _ *routing.Rule) {
		remote := s.remotePod()
		remote.beSilentWhenSuspected()
		s.get("/").want(200)
		remote.cutPower()
		s.endpoints("web", remote.addr, s.nearbyPod())
		for range 2 {
			s.get("/").want(200, "Pod: nearby")
		}
	})
}

func TestAcknowledgedRequestMovesOnlyIfSafeAndItsNodeIsLost(t *testing.T) {
	eachBackendProtocol(t, func(t *testing.T, s *site, rule *routing.Rule) {
		rule.Retry = &routing.Retry{Attempts: 2}
		s.route(rule)
		remote := s.remotePod()
		get := remote.sendSlow("GET")
		post := remote.sendSlow("POST")
		nearby := s.nearbyPod()
		wantWaiting := func(why string) {
			t.Helper()
			select {
			case <-get:
				t.Fatal("the request was given up although", why)
			case <-time.After(2 * watchAfter):
			}
		}

		s.endpoints("web", remote.addr, nearby)
		remote.setNode(silence.State{Silent: true})
		wantWaiting("the node has acknowledged it and is not lost")
		s.endpoints("web")
		remote.setNode(silence.State{Lost: true})
		wantWaiting("no other pod exists")
		s.endpoints("web", nearby)
		(<-get).want(200, "Pod: nearby")
		remote.release()
		(<-post).want(200, "Pod: remote")
	})
}

func TestSessionMovesOnlyOnceItsNodeIsSilent(t *testing.T) {
	testkit.RequireRoot(t)
	t.Parallel()
	var isSlow atomic.Bool
	s := newSite(t, Config{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		if isSlow.Load() && strings.HasPrefix(address, "127.0.0.2:") {
			sleep.For(ctx, 2*silence.State{}.AnswerDelay()) // the link's delay
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}})
	s.route(&routing.Rule{Backends: to("web"), Sticky: &routing.Sticky{Name: "Session", Header: true}, Timeouts: routing.Timeouts{Connect: time.Hour}})
	remote := s.remotePod()
	session := "Session: " + s.get("/").want(200).header.Get("Session")
	nearby := s.nearbyPod()
	closePool := func() {
		s.endpoints("web", nearby)
		s.endpoints("web", remote.addr, nearby)
	}

	closePool()
	isSlow.Store(true)
	s.get("/", session).want(200, "Pod: remote")

	closePool()
	nstest.DropPackets(t, remote.listener)
	time.AfterFunc(2*silence.State{}.AnswerDelay(), func() { remote.setNode(silence.State{Silent: true}) })
	s.get("/", session).want(200, "Pod: nearby")
}

func TestConnectionsToADeadNodeAreClosed(t *testing.T) {
	testkit.Slow(t)
	eachBackendProtocol(t, func(t *testing.T, s *site, _ *routing.Rule) {
		remote := s.remotePod()
		remote.setNode(silence.State{Lost: true})
		post := remote.sendSlow("POST")
		remote.cutPower()
		var copies atomic.Int32
		s.pods("web", func(_ http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			copies.Add(1)
		})
		remote.setNode(silence.State{Lost: true, Silent: true, Unreachable: true})
		(<-post).want(http.StatusBadGateway)
		equal(t, "copies of the POST", copies.Load(), 0)
	})
}
