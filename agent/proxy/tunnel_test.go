package proxy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/testkit"
)

// Without a working tunnel the client is still served, from the entry node's address.
func TestTunnelFallsBack(t *testing.T) {
	for name, fault := range map[string]func(*testing.T, *host){
		"the agent is down": func(_ *testing.T, b *host) { b.proxy.Close() },
		"the agent has another secret": func(t *testing.T, b *host) {
			b.restart(t, func(c *proxy.Config) { c.Secrets = [][]byte{[]byte("other")} })
		},
		"a firewall drops": func(t *testing.T, b *host) {
			b.Shell(t, `nft 'table ip other { chain in { type filter hook input priority 0; th dport 72 drop; }; }'`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b, outside := twoHosts(t, nil)
			far := b.pod(t, "far")
			far.serveNames(t)
			far.serveDatagrams(t)
			a.update(service(nil), far)
			awaitDatagramFrom := func(source string) {
				t.Helper()
				testkit.Await(t, "the pod sees datagrams from "+source, func() bool {
					c := dialUDP(t, outside, nodePortAddr)
					buf := make([]byte, 100)
					defer c.Close()
					_, _ = c.Write(buf)
					_ = c.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
					n, _ := c.Read(buf)
					return strings.HasSuffix(string(buf[:n]), source)
				})
			}
			fault(t, b)
			wantAnswer(t, outside, nodePortAddr, far.saw(a.ip))
			awaitDatagramFrom(a.ip.String())

			b.Shell(t, "nft add table ip other; nft delete table ip other")
			b.restart(t, nil)
			testkit.Await(t, "the pod sees the client again", func() bool {
				got, _ := ask(t, outside, nodePortAddr)
				return got == far.saw(outsideIP)
			})
			awaitDatagramFrom(outsideIP)
		})
	}
}

// A listener whose queue is full drops SYNs. The exit gives up after a second, but the client gets as long as without a tunnel.
func TestTunnelWaitsForABusyBackend(t *testing.T) {
	a, b, outside := twoHosts(t, nil)
	far := b.pod(t, "far")
	far.serveNames(t)
	far.Shell(t, fmt.Sprintf(dropSYNs, "input", "< 3"))
	a.update(service(nil), far)
	wantAnswer(t, outside, nodePortAddr, far.saw(outsideIP))
}

func TestTunnelFollowsARotation(t *testing.T) {
	a, b, outside := twoHosts(t, nil)
	far := b.pod(t, "far")
	far.serveNames(t)
	a.update(service(nil), far)
	old := a.cfg.Secrets[0]
	next := []byte("next")
	for _, secrets := range [][][]byte{{old, next}, {next, old}, {next}} {
		for _, h := range []*host{a, b} {
			h.proxy.SetSecrets(secrets)
			wantAnswer(t, outside, nodePortAddr, far.saw(outsideIP))
		}
	}
	a.proxy.SetSecrets([][]byte{old})
	wantAnswer(t, outside, nodePortAddr, far.saw(a.ip))
}

func TestTunnelIsOnlyBetweenNewAgents(t *testing.T) {
	nodes := allNodes()
	nodes[1].Annotations = nil
	a, b, outside := twoHosts(t, func(c *proxy.Config) { c.Nodes = func() []*corev1.Node { return nodes } })
	near := a.pod(t, "near")
	far := b.pod(t, "far")
	far.serveNames(t)
	a.update(service(nil), far)
	wantAnswer(t, outside, nodePortAddr, far.saw(a.ip))
	wantReset(t, near.NS, "10.42.2.0:72")
	wantReset(t, outside, "10.42.1.0:72")
	b.awaitMetric(t, "connections_total  (tunnel)", 0)
	nodes = allNodes()
	a.proxy.UpdateTopology()
	wantAnswer(t, outside, nodePortAddr, far.saw(outsideIP))
}
