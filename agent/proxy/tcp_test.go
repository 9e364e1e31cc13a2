package proxy_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func wantEcho(t *testing.T, c net.Conn, text string) {
	t.Helper()
	buf := make([]byte, len(text))
	_, _ = io.WriteString(c, text)
	if _, err := io.ReadFull(c, buf); err != nil || string(buf) != text {
		t.Fatalf("echo of %q: got %q, %v", text, buf, err)
	}
}

// Small socket buffers and more connections than pipes make writes partial, both with splice and without.
func TestStreamsSurviveBackPressureAndHalfClose(t *testing.T) {
	const (
		conns = 80
		size  = 300_001
	)
	a, b, outside := twoHosts(t, func(c *proxy.Config) { c.Loops = 1 })
	server := b.pod(t, "server")
	for _, ns := range []*nstest.NS{a.NS, b.NS} {
		ns.Shell(t, "echo 4096 16384 16384 >/proc/sys/net/ipv4/tcp_wmem")
	}
	var connected, clients sync.WaitGroup
	connected.Add(conns)
	handle(t, server.Listen(t, ":8080"), func(c net.Conn) {
		connected.Wait()
		all, _ := io.ReadAll(c)
		_, _ = c.Write(all)
	})
	a.update(service(nil), server)
	data := make([]byte, conns+size)
	_, _ = rand.Read(data)
	for i := range conns {
		c := mustDial(t, outside, nodePortAddr)
		sent := data[i:][:size]
		clients.Go(func() {
			_ = c.SetWriteBuffer(size)
			_, firstErr := c.Write(sent[:size/2])
			connected.Done()
			_, secondErr := c.Write(sent[size/2:])
			_ = c.CloseWrite()
			if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, sent) {
				t.Errorf("got %d bytes back: %v", len(got), errors.Join(firstErr, secondErr, err))
			}
		})
	}
	clients.Wait()
	a.awaitMetric(t, "bytes_total to_backend shop web", conns*size)
	a.awaitMetric(t, "bytes_total to_client shop web", conns*size)
	a.awaitMetric(t, "connect_duration_seconds shop web", conns)
	a.awaitMetric(t, "active_connections shop web", 0)
	b.awaitMetric(t, "active_connections  (tunnel)", 0)
}

func TestLastWordsComeBeforeAReset(t *testing.T) {
	h, outside := oneHost(t, nil)
	server := h.pod(t, "server")
	handle(t, server.Listen(t, ":8080"), func(c net.Conn) {
		_, _ = c.Read(make([]byte, 1))
		_, _ = io.WriteString(c, "too large")
		_ = c.(*net.TCPConn).SetLinger(0)
	})
	h.update(service(nil), server)
	for range 20 {
		c := mustDial(t, outside, nodePortAddr)
		_, _ = io.WriteString(c, "request")
		if got, err := io.ReadAll(c); string(got) != "too large" || !errors.Is(err, syscall.ECONNRESET) {
			t.Fatalf("got %q, %v", got, err)
		}
	}
}

// A read stops at urgent data, although the socket has more.
func TestUrgentDataStallsNothing(t *testing.T) {
	h, outside := oneHost(t, nil)
	server := h.pod(t, "server")
	server.serveEcho(t)
	h.update(service(nil), server)
	for _, size := range []int{10, 30_000} {
		c := mustDial(t, outside, nodePortAddr)
		raw, _ := c.SyscallConn()
		_, _ = c.Write(make([]byte, size))
		_ = raw.Write(func(fd uintptr) bool {
			return syscall.Sendto(int(fd), []byte("!"), syscall.MSG_OOB, nil) != syscall.EAGAIN
		})
		_, _ = c.Write(make([]byte, size))
		if _, err := io.ReadFull(c, make([]byte, 2*size)); err != nil {
			t.Error(err)
		}
	}
}

func TestSilentBackendIsPassedOver(t *testing.T) {
	h, outside := oneHost(t, nil)
	good := h.pod(t, "good")
	silent := h.pod(t, "silent")
	good.serveEcho(t)
	silent.Shell(t, `nft 'table ip t { chain in { type filter hook input priority 0; policy drop; }; }'`)
	h.update(service(nil), good, silent)
	for range 4 {
		wantEcho(t, mustDial(t, outside, nodePortAddr), "sent before a backend is found")
	}
}

// The flooded Service's backend accepts and never reads.
func TestFloodLeavesRoomForOtherServices(t *testing.T) {
	h, _ := oneHost(t, func(c *proxy.Config) {
		withDNS(c)
		c.MaxConns = 20
		c.Loops = 1
	})
	client := h.pod(t, "client")
	mute := h.pod(t, "mute")
	other := h.pod(t, "other")
	mute.Listen(t, ":8080")
	other.serveEcho(t)
	h.update(service(nil), mute)
	h.update(service(func(s *corev1.Service) {
		s.Name = "other"
		s.Spec.ClusterIP = "10.43.0.11"
		s.Spec.ClusterIPs = nil
	}), other)
	var flood []*net.TCPConn
	for range 16 {
		flood = append(flood, mustDial(t, client.NS, webAddr))
	}
	h.awaitMetric(t, "active_connections shop web", 16)
	_ = flood[0].SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
	if n, err := flood[0].Write(make([]byte, 64<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("no back-pressure: %d bytes are written, %v", n, err)
	}
	wantReset(t, client.NS, webAddr)
	h.awaitMetric(t, "failures_total shop limit web", 1)
	wantEcho(t, mustDial(t, client.NS, "10.43.0.11:80"), "unharmed")
	wantAnswer(t, client.NS, dnsAddr, "dns")
	for _, c := range flood {
		_ = errors.Join(c.SetLinger(0), c.Close())
	}
	h.awaitMetric(t, "active_connections shop web", 0)
}
