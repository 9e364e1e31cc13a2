package connlimit

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// fakeConn is a client that sends data without end.
type fakeConn struct {
	net.Conn
	from   netip.Addr
	closed bool
}

func (c *fakeConn) RemoteAddr() net.Addr       { return &net.TCPAddr{IP: c.from.AsSlice()} }
func (c *fakeConn) LocalAddr() net.Addr        { return &net.TCPAddr{} }
func (c *fakeConn) Read(p []byte) (int, error) { return len(p), nil }

func (c *fakeConn) Close() error {
	c.closed = true
	return nil
}

func newLimiter() *Limiter {
	return New(Limits{Anonymous: 4, Identified: 4}, slog.New(slog.DiscardHandler))
}

func connect(l *Limiter, from string) *Conn { return l.Add(&fakeConn{from: netip.MustParseAddr(from)}) }

func isClosed(c *Conn) bool { return c.Conn.(*fakeConn).closed }

func wantOpen(t *testing.T, conns []*Conn, want ...int) {
	t.Helper()
	var open []int
	for i, c := range conns {
		if !isClosed(c) {
			open = append(open, i)
		}
	}
	if !slices.Equal(open, want) {
		t.Errorf("the open connections are %v, want %v", open, want)
	}
}

func TestTheAddressWithTheMostConnectionsLosesItsOldest(t *testing.T) {
	for name, c := range map[string]struct {
		from []string
		open []int
	}{
		"one busy address": {[]string{"192.0.2.1", "192.0.2.2", "192.0.2.2", "192.0.2.2", "192.0.2.2", "192.0.2.2"}, []int{0, 3, 4, 5}},
		"many addresses":   {[]string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4", "192.0.2.5", "192.0.2.6"}, []int{2, 3, 4, 5}},
		"one IPv6 network": {[]string{"2001:db8:1::1", "2001:db8::1", "2001:db8::2", "2001:db8::3", "2001:db8::4"}, []int{0, 2, 3, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLimiter()
			var conns []*Conn
			for _, from := range c.from {
				conns = append(conns, connect(l, from))
			}
			wantOpen(t, conns, c.open...)
		})
	}
}

func TestTheOwnerWithTheMostConnectionsLosesItsOldest(t *testing.T) {
	l := newLimiter()
	var conns []*Conn
	for _, owner := range []string{"node", "busy", "busy", "busy", "busy", "busy", "admin"} {
		c := connect(l, "192.0.2.1")
		c.Identify(owner)
		c.Identify("ignored")
		conns = append(conns, c)
	}
	for range 100 {
		connect(l, "192.0.2.1")
	}
	wantOpen(t, conns, 0, 4, 5, 6)
}

func TestOnlyAnonymousConnectionsAreChargedForTheirData(t *testing.T) {
	l := newLimiter()
	conns := []*Conn{connect(l, "192.0.2.1"), connect(l, "192.0.2.2"), connect(l, "192.0.2.3")}
	conns[2].Identify("user")
	for range 6 {
		conns[1].Read(make([]byte, bytesPerWeight/2))
		conns[2].Read(make([]byte, bytesPerWeight))
	}
	wantOpen(t, conns, 0, 2)
}

func TestTheLimitsHoldAndClosingFreesEverything(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := newLimiter()
		conns := []*Conn{connect(l, "192.0.2.1")}
		names := rapid.SampledFrom([]string{"192.0.2.1", "192.0.2.2", "192.0.2.3"})
		exempt := map[*Conn]bool{}
		for range 60 {
			c := conns[rapid.IntRange(max(len(conns)-6, 0), len(conns)-1).Draw(t, "connection")]
			switch rapid.IntRange(0, 6).Draw(t, "step") {
			case 0:
				delete(exempt, c)
				c.Close()
			case 1:
				c.Read(make([]byte, bytesPerWeight))
			case 2:
				if !isClosed(c) {
					c.Exempt()
					exempt[c] = true
				}
			case 3, 4:
				c.Identify(names.Draw(t, "owner"))
			default:
				conns = append(conns, connect(l, names.Draw(t, "address")))
			}
			open := map[bool]int{}
			for _, c := range conns {
				if exempt[c] && isClosed(c) {
					t.Fatal("an exempt connection was closed")
				}
				if !exempt[c] && !isClosed(c) {
					open[c.identified.Load()]++
				}
			}
			if open[false] > 4 || open[true] > 4 {
				t.Fatalf("%d anonymous and %d identified connections are open", open[false], open[true])
			}
		}
		for _, c := range conns {
			c.Close()
		}
		for _, p := range []*pool{l.anonymous, l.identified} {
			if p.weight != 0 || len(p.shares) != 0 || len(p.largestFirst) != 0 {
				t.Fatalf("a pool still holds %+v", p)
			}
		}
	})
}

func TestLimitsFitTheDescriptors(t *testing.T) {
	const huge = 1 << 40
	if got := Fit(huge, huge); got != (Limits{1, 1}) {
		t.Errorf("without descriptors: got %+v", got)
	}
	if got := Fit(16, 2); got != (Limits{4, 12}) {
		t.Errorf("with enough descriptors: got %+v", got)
	}
	if got := split(128 << 10); got != (Limits{8192, 122880}) {
		t.Errorf("for a large port: got %+v", got)
	}
}
