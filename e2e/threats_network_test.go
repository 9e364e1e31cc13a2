package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/transport/listener"
)

// The threats of an attacker without credentials.

func (c *threatCluster) routeToThePorts(t *testing.T) {
	anonymous := c.withToken(t, "anonymous", "")
	for _, p := range []party{anonymous, c.withToken(t, "an invented token", "invented")} {
		for _, path := range []string{"/api/v1/secrets", "/api/v1/nodes", "/apis/apps/v1/deployments", "/metrics", "/holt/v1/overview",
			"/holt/v1/snapshot", "/api/v1/namespaces/tenant/pods/tenant/log", "/api/v1/nodes/agent-1/proxy/metrics"} {
			p.mayNot(t, c.admin(t), "GET "+c.api+path)
		}
		for _, path := range []string{"/pods", "/metrics", "/stats/summary", "/containerLogs/tenant/tenant/web"} {
			p.mayNot(t, c.withIdentity(t, "a server", c.identityOf(t, c.server)), "GET "+c.agentPort+path)
		}
	}
	for _, role := range []string{pki.RoleAgent, pki.RoleServer} {
		request, _ := c.joinRequest(t, withOtherSecret(t, token(t, c.Cluster, role)), role, "guesser", c.outside)
		anonymous.want(t, request, http.StatusUnauthorized, "token is not valid")
	}
	c.joinAsAgent(t, "guesser")
}

func (c *threatCluster) placeInTheNetwork(t *testing.T) {
	t.Run("reading", c.readTraffic)
	t.Run("TLS 1.3", c.downgradeTLS)
	t.Run("gossip", c.joinGossip)
}

// readTraffic records the packets of server-1. A word that goes to a pod is the control.
func (c *threatCluster) readTraffic(t *testing.T) {
	const (
		private = "giant-otter-in-the-holt"
		public  = "small-otter-in-the-holt"
	)
	record := recordPackets(t, "/run/netns/"+c.server.NetNS)
	admin := c.admin(t)
	admin.may(t, "POST "+c.api+"/api/v1/namespaces/owner/configmaps {metadata: {name: "+private+"}}")
	admin.want(t, "GET "+c.api+"/api/v1/nodes/agent-1/proxy/pods", http.StatusOK, private)
	admin.await(t, "GET "+harness.URL(c.Servers()[1])+"/api/v1/namespaces/owner/configmaps/"+private, http.StatusOK, private)
	port, err := c.NodePort(within(t, bound), "owner", "web")
	testkit.Must(t, err)
	admin.await(t, "GET "+nodeURL(c.server, port)+"?"+public, http.StatusOK, "pod=owner")

	var sent map[string][]byte
	testkit.Must(t, harness.Await(within(t, bound), "the record has each kind of traffic", func(context.Context) error {
		sent = record()
		for what, to := range map[string]string{"API": c.server.Address + ":6443", "Raft": c.Servers()[1].Address + ":6443",
			"agent": c.agent.Address + ":10250", "gossip": c.agent.Address + ":7946"} {
			if len(sent[to]) == 0 {
				return errors.New("it has no traffic of " + what)
			}
		}
		if !bytes.Contains(sent[fmt.Sprint(c.server.Address, ":", port)], []byte(public)) {
			return errors.New("it lacks the word that went to the pod")
		}
		return nil
	}))
	for to, packets := range sent {
		for _, word := range []string{private, "agent/agent-1"} { // a probe of gossip names its target
			if bytes.Contains(packets, []byte(word)) {
				t.Errorf("%s is readable in the packets to %s", word, to)
			}
		}
	}
}

// recordPackets returns a function that returns the IPv4 packets of a network namespace so far, by their ADDRESS:PORT.
func recordPackets(t *testing.T, netns string) func() map[string][]byte {
	var socket int
	testkit.Must(t, harness.InNetNS(netns, func() (err error) {
		all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
		socket, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(all))
		return err
	}))
	t.Cleanup(func() { _ = unix.Close(socket) })
	testkit.Must(t, unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20))
	sent := map[string][]byte{}
	packet := make([]byte, 1<<17)
	return func() map[string][]byte {
		for {
			n, err := unix.Read(socket, packet)
			if err != nil {
				return sent
			}
			if header := 4 * int(packet[0]&0xf); packet[0]>>4 == 4 && n >= header+4 {
				to := fmt.Sprint(net.IP(packet[16:20]), ":", binary.BigEndian.Uint16(packet[header+2:]))
				sent[to] = append(sent[to], packet[:n]...)
			}
		}
	}
}

// downgradeTLS shows that no port speaks a protocol in which traffic could be changed.
func (c *threatCluster) downgradeTLS(t *testing.T) {
	for _, port := range []struct{ url, protocol string }{{c.api, "h2"}, {c.api, listener.Protocol}, {c.agentPort, "http/1.1"}} {
		address := strings.TrimPrefix(port.url, "https://")
		for version, works := range map[uint16]bool{tls.VersionTLS12: false, tls.VersionTLS13: true} {
			if _, err := c.dialTLS(t, address, port.protocol, version, c.identityOf(t, c.server)); (err == nil) != works {
				t.Errorf("%s at %s with %s: got %v", port.protocol, address, tls.VersionName(version), err)
			}
		}
		if code, _, _ := c.admin(t).try(t.Context(), "GET http://"+address+"/healthz"); code == http.StatusOK {
			t.Errorf("%s answers without TLS", address)
		}
	}
}

// dialTLS returns a connection that is closed when the test ends.
func (c *threatCluster) dialTLS(t *testing.T, address, protocol string, version uint16, id pki.Identity) (net.Conn, error) {
	config, err := id.PeerTLS()
	testkit.Must(t, err)
	config.MinVersion = version
	config.MaxVersion = version
	config.NextProtos = []string{protocol}
	conn, err := (&tls.Dialer{Config: config}).DialContext(within(t, bound), "tcp", address)
	if err == nil {
		t.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

// joinGossip exchanges the list of members with server-1, which both reads and changes that list.
func (c *threatCluster) joinGossip(t *testing.T) {
	_, grant := c.joinAsAgent(t, "listener")
	for name, key := range map[string][]byte{"no key": nil, "another key": make([]byte, 32), "the key": grant.GossipKey} {
		config := memberlist.DefaultLANConfig()
		config.Name = "guest"
		config.BindAddr = c.outside
		config.BindPort = 0
		config.AdvertisePort = 0
		config.SecretKey = key
		config.LogOutput = io.Discard
		config.TCPTimeout = bound
		list, err := memberlist.Create(config)
		testkit.Must(t, err)
		_, err = list.Join([]string{c.server.Address + ":7946"})
		if works := name == "the key"; (err == nil) != works || (list.NumMembers() > 1) != works {
			t.Errorf("with %s: %d members, %v", name, list.NumMembers(), err)
		}
		_ = list.Leave(time.Second) // the others also drop a silent member
		testkit.Must(t, list.Shutdown())
	}
}
