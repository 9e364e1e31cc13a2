package siteprocess

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"testing"

	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// fakeSilence passes on the states that a test sends, and collects the reports.
type fakeSilence struct {
	nodes    chan silence.Nodes
	suspects chan netip.Addr
}

func newFakeSilence() *fakeSilence {
	return &fakeSilence{nodes: make(chan silence.Nodes), suspects: make(chan netip.Addr, 16)}
}

func (s *fakeSilence) Suspect(addr netip.Addr) {
	select {
	case s.suspects <- addr:
	default:
	}
}

func (s *fakeSilence) Follow(ctx context.Context, apply func(silence.Nodes)) {
	for {
		select {
		case nodes := <-s.nodes:
			apply(nodes)
		case <-ctx.Done():
			return
		}
	}
}

// set returns once the nodes have been applied, which the second send proves.
func (s *fakeSilence) set(nodes silence.Nodes) {
	s.nodes <- nodes
	s.nodes <- nodes
}

func TestTheChildSharesTheRecordOfSilentNodes(t *testing.T) {
	testkit.WithoutRace(t)
	f := newFixture(t, nil)
	start := func(host string, status int) netip.AddrPort {
		l, err := net.Listen("tcp", host+":0")
		testkit.Must(t, err)
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })}
		go server.Serve(l)
		t.Cleanup(func() { server.Close() })
		return netip.MustParseAddrPort(l.Addr().String())
	}
	first := start("127.0.0.2", http.StatusCreated)
	second := start("127.0.0.3", http.StatusAccepted)
	key := routing.EndpointsKey{Service: "web"}
	state := State{Table: tableOf(&routing.Rule{Backends: []routing.Backend{{Endpoints: key, Weight: 1}}})}
	f.SetEndpoints(key, []netip.AddrPort{first, second})
	f.silence.set(silence.Nodes{{Prefix: netip.PrefixFrom(first.Addr(), 32), Value: silence.State{Silent: true}}})
	f.serve(state)
	for range 2 {
		f.request(f.address)(http.StatusAccepted)
	}

	f.silence.set(nil)
	f.serve(state)
	statuses := map[int]bool{}
	for range 2 {
		answer, err := http.Get("http://" + f.address)
		testkit.Must(t, err)
		answer.Body.Close()
		statuses[answer.StatusCode] = true
	}
	if !statuses[http.StatusCreated] {
		t.Error("the node is still avoided after it has answered")
	}

	deaf := deafListener(t)
	f.SetEndpoints(key, []netip.AddrPort{deaf, second})
	f.serve(state)
	for range 2 {
		f.request(f.address)(http.StatusAccepted)
	}
	testkit.Await(t, "the child reports the overdue dial", func() bool { return len(f.silence.suspects) > 0 && <-f.silence.suspects == deaf.Addr() })
}

// deafListener returns an address that answers no SYN.
func deafListener(t *testing.T) netip.AddrPort {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 4)})
	testkit.Must(t, err)
	t.Cleanup(func() { l.Close() })
	nstest.DropPackets(t, l)
	return netip.MustParseAddrPort(l.Addr().String())
}
