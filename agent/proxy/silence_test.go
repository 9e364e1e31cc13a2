package proxy_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func (h *host) cutPower(t *testing.T) {
	t.Helper()
	h.Shell(t, `nft 'table inet off { chain in { type filter hook prerouting priority -500; policy drop; }; }'`)
}

// setSecondNode tells the host's proxy the state of node2.
func (h *host) setSecondNode(state silence.State) {
	h.proxy.SetSilence(silence.Nodes{{Prefix: netip.MustParsePrefix("10.42.2.0/24"), Value: state}})
}

func (h *host) probe(ctx context.Context, addr netip.Addr) (answered bool) {
	_ = h.Do(func() error {
		answered = silence.Prober{PodCIDRs: h.cfg.PodCIDRs}.Probe(ctx, addr)
		return nil
	})
	return answered
}

// loseSecondNode gives the host's proxy a real record, in which the cluster has marked node2 as lost.
func (h *host) loseSecondNode(t *testing.T) {
	record := silence.New(silence.Config{Node: h.name, Probe: h.probe, Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
	nodes := allNodes()
	nodes[1].Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
	record.SetNodes(nodes)
	var follower sync.WaitGroup
	follower.Go(func() { record.Follow(t.Context(), h.proxy.SetSilence) })
	t.Cleanup(func() {
		follower.Wait()
		record.Close()
	})
}

// serveEchoUntilTheEnd is like serveEcho, for a pod that will never hear that its connections have been reset.
func (p *pod) serveEchoUntilTheEnd(t *testing.T) {
	handle(t, p.Listen(t, ":8080"), func(c net.Conn) {
		defer context.AfterFunc(t.Context(), func() { _ = c.Close() })()
		_, _ = io.Copy(c, c)
	})
}

// openEcho returns a connection that has reached its backend.
func openEcho(t *testing.T, from *nstest.NS, addr string) *net.TCPConn {
	t.Helper()
	c := mustDial(t, from, addr)
	wantEcho(t, c, "hello")
	return c
}

func wantOpenFor(t *testing.T, c net.Conn, duration time.Duration) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(duration))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("an idle connection: %v", err)
	}
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
}

const fillTime = 300 * time.Millisecond

// fillBuffers writes to an echo server without reading, so that the server stops reading too. It returns the number of bytes.
func fillBuffers(t *testing.T, c net.Conn, duration time.Duration) (size int64) {
	t.Helper()
	_ = c.SetWriteDeadline(time.Now().Add(duration))
	defer c.SetWriteDeadline(time.Time{})
	chunk := make([]byte, 1<<20)
	for {
		n, err := c.Write(chunk)
		size += int64(n)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return size
		}
		testkit.Must(t, err)
	}
}

func wantEchoAfterFill(t *testing.T, c net.Conn, size int64) {
	t.Helper()
	if _, err := io.CopyN(io.Discard, c, size); err != nil {
		t.Fatalf("a connection whose receiver had paused: %v", err)
	}
	wantEcho(t, c, "still there")
}

func awaitReset(t *testing.T, name string, c net.Conn) {
	t.Helper()
	if _, err := io.Copy(io.Discard, c); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("%s: got %v, want a reset", name, err)
	}
}

func TestConnectionsToADeadNodeAreReset(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	a, b, outside := twoHosts(t, nil)
	client := a.pod(t, "client")
	far := b.pod(t, "far")
	far.serveEchoUntilTheEnd(t)
	a.update(service(nil), far)
	conns := map[string]*net.TCPConn{
		"handed over":           openEcho(t, client.NS, webAddr),
		"handed over in tunnel": openEcho(t, outside, nodePortAddr),
	}
	a.succeed(t, a.proxy.HandOver(), 2)
	a.update(service(nil), far)
	a.proxy.Resume()
	conns["tunnel"] = openEcho(t, outside, nodePortAddr)
	for _, name := range []string{"idle", "unacknowledged", "full"} {
		conns[name] = openEcho(t, client.NS, webAddr)
	}
	fillBuffers(t, conns["full"], fillTime)

	b.cutPower(t)
	_, _ = io.WriteString(conns["unacknowledged"], "request")
	a.loseSecondNode(t)
	for name, c := range conns {
		awaitReset(t, name, c)
	}
}

func TestConnectionsOutliveTheAgentOfALostNode(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, dropsProbes := range []bool{false, true} {
		t.Run(fmt.Sprint("a firewall drops probes: ", dropsProbes), func(t *testing.T) {
			t.Parallel()
			a, b, _ := twoHosts(t, nil)
			client := a.pod(t, "client")
			far := b.pod(t, "far")
			far.serveEcho(t)
			a.update(service(nil), far)
			idle := openEcho(t, client.NS, webAddr)
			paused := openEcho(t, client.NS, webAddr)
			var size int64
			if dropsProbes {
				b.Shell(t, `nft 'table inet t { chain in { type filter hook input priority 0; tcp dport 9 drop; }; }'`)
			} else {
				size = fillBuffers(t, paused, fillTime)
			}
			b.proxy.Close()
			a.loseSecondNode(t)
			wantOpenFor(t, idle, 4*time.Second) // a dead node's connections are reset after 3 s
			wantEcho(t, idle, "still there")
			wantEchoAfterFill(t, paused, size)
		})
	}
}

func TestWaitIsBoundedWithoutServers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const interval = 100 * time.Millisecond
	a, b, _ := twoHosts(t, func(c *proxy.Config) { c.SetSweepInterval(interval) })
	client := a.pod(t, "client")
	far := b.pod(t, "far")
	far.serveEchoUntilTheEnd(t)
	a.update(service(nil), far)
	c := openEcho(t, client.NS, webAddr)
	b.cutPower(t)
	wantOpenFor(t, c, time.Second+3*interval) // a sweep finds the connection at rest
	_, _ = io.WriteString(c, "request")
	awaitReset(t, "a request without an acknowledgment", c)
}

func TestPausedReceiverIsNotTakenForDead(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const interval = 20 * time.Millisecond
	h, outside := oneHost(t, func(c *proxy.Config) { c.SetSweepInterval(interval) })
	server := h.pod(t, "server")
	server.serveEcho(t)
	h.update(service(nil), server)
	c := openEcho(t, outside, nodePortAddr)
	size := fillBuffers(t, c, 2*time.Second)
	wantEchoAfterFill(t, c, size)
}

func TestOverdueDialTriesAnotherBackend(t *testing.T) {
	t.Parallel()
	var reports atomic.Int32
	a, b, outside := twoHosts(t, func(c *proxy.Config) {
		c.Suspect = func(netip.Addr) { reports.Add(1) }
		c.SetFirstDialTimeout(time.Hour)
	})
	client := a.pod(t, "client")
	near := a.pod(t, "near")
	near.serveNames(t)
	b.cutPower(t)
	for name, from := range map[string]*nstest.NS{"direct": client.NS, "tunnel": outside} {
		a.update(service(nil), near, b.pod(t, name+"1"), b.pod(t, name+"2"))
		for range 3 {
			if got, err := ask(t, from, nodePortAddr); !strings.HasPrefix(got, near.saw("")) {
				t.Fatalf("%s: got %q, %v", name, got, err)
			}
		}
	}
	if reports.Load() == 0 {
		t.Error("the overdue dials were not reported")
	}
}

// The first SYN to the only working backend is lost, and the backend that is dialed next refuses or stays silent.
func TestOverdueDialCanStillWin(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, dropped := range map[string]string{"refuses": "< 0", "stays silent": ">= 0"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, outside := oneHost(t, func(c *proxy.Config) { c.SetFirstDialTimeout(time.Hour) })
			slow := h.pod(t, "slow")
			next := h.pod(t, "next")
			slow.serveNames(t)
			slow.Shell(t, fmt.Sprintf(dropSYNs, "input", "< 1"))
			next.Shell(t, fmt.Sprintf(dropSYNs, "input", dropped))
			h.proxy.SetSilence(silence.Nodes{{Prefix: netip.PrefixFrom(next.addr, 32), Value: silence.State{Silent: true}}})
			h.update(service(nil), slow, next)
			wantAnswer(t, outside, nodePortAddr, slow.saw("192.0.2.99"))
		})
	}
}

func TestProbesNeedNoAgent(t *testing.T) {
	t.Parallel()
	a, b, _ := twoHosts(t, nil)
	b.proxy.Close()
	for _, subnet := range b.cfg.PodCIDRs {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		if !a.probe(ctx, subnet.Addr()) {
			t.Errorf("%s does not answer", subnet.Addr())
		}
		cancel()
	}
}

func TestSilentNodeIsTheLastChoice(t *testing.T) {
	t.Parallel()
	a, b, _ := twoHosts(t, nil)
	client := a.pod(t, "client")
	near := a.pod(t, "near")
	far := b.pod(t, "far")
	near.serveNames(t)
	far.serveNames(t)
	a.setSecondNode(silence.State{Silent: true})
	a.update(service(nil), far)
	wantAnswer(t, client.NS, webAddr, far.saw(client.addr))
	a.update(service(nil), near, far)
	for range 4 {
		wantAnswer(t, client.NS, webAddr, near.saw(client.addr))
	}
	a.setSecondNode(silence.State{})
	testkit.Await(t, "the node is used again", func() bool {
		got, _ := ask(t, client.NS, webAddr)
		return got == far.saw(client.addr)
	})
}

// The exit of the tunnel answers late, which a client with session affinity must sit out unless the node is silent.
func TestAffinityEndsOnlyWithItsNode(t *testing.T) {
	t.Parallel()
	var isSlow atomic.Bool
	reports := make(chan struct{})
	a, b, outside := twoHosts(t, func(c *proxy.Config) {
		c.Suspect = func(netip.Addr) {
			select {
			case reports <- struct{}{}:
			default:
			}
		}
	})
	b.restart(t, func(c *proxy.Config) {
		c.Permits = func(netip.Addr, uint8, netip.AddrPort) bool {
			if isSlow.Load() {
				for range 2 { // a client that waits repeats its report
					sleep.OrWake(t.Context(), time.Minute, reports)
				}
			}
			return true
		}
	})
	near := a.pod(t, "near")
	far := b.pod(t, "far")
	near.serveNames(t)
	far.serveNames(t)
	sticky := service(func(s *corev1.Service) { s.Spec.SessionAffinity = corev1.ServiceAffinityClientIP })
	a.update(sticky, far)
	wantAnswer(t, outside, nodePortAddr, far.saw(outsideIP))

	a.update(sticky, near, far)
	isSlow.Store(true)
	wantAnswer(t, outside, nodePortAddr, far.saw(outsideIP))

	a.setSecondNode(silence.State{Silent: true})
	wantAnswer(t, outside, nodePortAddr, near.saw(outsideIP))
}
