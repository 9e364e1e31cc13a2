package sshinstall

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// world has a laptop and machines in network namespaces. Sessions and probes are real, but holt's commands are simulated.
type world struct {
	t                *testing.T
	internet, laptop *nstest.NS
	kubeconfig       string
	links            int

	mu       sync.Mutex
	machines map[string]*fakeMachine
	founded  int
	// steps counts the steps of all installations. The one that reaches failAt is interrupted.
	steps, failAt int
	apiErr        error
}

type fakeMachine struct {
	w         *world
	ns        *nstest.NS
	facts     Facts
	dialed    []netip.Addr
	cluster   *fakeCluster
	flags     string
	notReady  string
	checkJSON string
}

type fakeCluster struct {
	id        string
	authority *pki.Authority
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, internet: nstest.New(t), machines: map[string]*fakeMachine{}, kubeconfig: filepath.Join(t.TempDir(), "config")}
	w.internet.Shell(t, "echo 1 >/proc/sys/net/ipv4/ip_forward")
	w.laptop = nstest.New(t)
	w.online(w.laptop, "203.0.113.9")
	w.laptop.Shell(t, "ip route add unreachable 10.0.0.0/8") // the router limits its ICMP errors, so probes would time out
	return w
}

// online connects a namespace to the internet.
func (w *world) online(ns *nstest.NS, address string) {
	w.links++
	link := fmt.Sprint("line", w.links)
	nstest.Join(w.t, w.internet, link, netip.MustParsePrefix("192.0.2.254/32"), ns, "wan", netip.MustParsePrefix(address+"/32"))
	w.internet.Shell(w.t, "ip route add "+address+" dev "+link)
	ns.Shell(w.t, "ip route add default via 192.0.2.254 dev wan onlink")
}

// lan returns a router with a switch. With a public address, it translates the addresses of outgoing connections.
func (w *world) lan(gateway, public string) *nstest.NS {
	router := nstest.New(w.t)
	router.Shell(w.t, "ip link add lan up type bridge; ip address add "+gateway+"/24 dev lan; echo 1 >/proc/sys/net/ipv4/ip_forward")
	if public != "" {
		w.online(router, public)
		router.Shell(w.t, `nft 'add table ip nat; add chain ip nat in { type nat hook prerouting priority -100; };
			add chain ip nat out { type nat hook postrouting priority 100; }; add rule ip nat out oifname wan masquerade'`)
	}
	return router
}

// plug connects a namespace to a LAN, which also gets the default route unless there is one.
func (w *world) plug(ns, router *nstest.NS, address string) {
	w.links++
	link := fmt.Sprint("port", w.links)
	nstest.Join(w.t, router, link, netip.MustParsePrefix("169.254.0.1/32"), ns, "lan", netip.MustParsePrefix(address+"/24"))
	router.Shell(w.t, "ip link set "+link+" master lan")
	gateway := address[:strings.LastIndex(address, ".")] + ".254"
	ns.Shell(w.t, "ip route add default via "+gateway+" || true")
}

// add adds a machine with a public address, an address in a LAN, or both.
func (w *world) add(name, public string, router *nstest.NS, private string) *fakeMachine {
	m := &fakeMachine{w: w, ns: nstest.New(w.t), facts: Facts{Name: name}}
	if public != "" {
		w.online(m.ns, public)
		m.facts.Addresses = append(m.facts.Addresses, netip.MustParseAddr(public))
	}
	if router != nil {
		w.plug(m.ns, router, private)
		m.facts.Addresses = append(m.facts.Addresses, netip.MustParseAddr(private))
	}
	w.machines[name] = m
	return m
}

// forward puts a machine behind 1:1 NAT.
func (m *fakeMachine) forward(router *nstest.NS, public string) {
	t := m.w.t
	line := strings.Fields(router.Shell(t, "ip -4 -brief address show dev wan"))[2]
	link := strings.Fields(m.w.internet.Shell(t, "ip route show "+line))[2]
	m.w.internet.Shell(t, "ip route add "+public+" dev "+link)
	router.Shell(t, fmt.Sprintf("ip address add %s/32 dev wan; nft add rule ip nat in ip daddr %[1]s dnat to %s", public, m.facts.Addresses[0]))
	m.dialed = []netip.Addr{netip.MustParseAddr(public)}
}

// install runs holt install --ssh, and returns its output.
func (w *world) install(destinations string, o Options) (string, error) {
	var out strings.Builder
	o.Destinations = strings.Split(destinations, ",")
	o.Kubeconfig = w.kubeconfig
	o.User = "ann"
	o.Out = &out
	if o.Confirm == nil {
		o.Confirm = func(string) error { return nil }
	}
	testkit.Must(w.t, o.validate())
	r := &run{Options: o, connect: w.connect, dial: w.laptop.Dial}
	r.tryContext = func(_ context.Context, paths, name string) error {
		if content, _ := os.ReadFile(paths); strings.Contains(string(content), "planted") {
			w.t.Errorf("the kubeconfig has fields that the server chose:\n%s", content)
		}
		_, err := kubeconfig.LoadContext(paths, name)
		return errors.Join(err, w.apiErr)
	}
	err := r.execute(w.t.Context())
	if text := fmt.Sprint(&out, err); strings.Contains(text, "holt1.") {
		w.t.Errorf("the output contains a token:\n%s", text)
	}
	if (err == nil && !o.DryRun) != strings.Contains(out.String(), "Holt is installed") {
		w.t.Errorf("the output does not fit the error %v:\n%s", err, &out)
	}
	return out.String(), err
}

func (w *world) mustInstall(destinations string, o Options) string {
	w.t.Helper()
	out, err := w.install(destinations, o)
	if err != nil {
		w.t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func (w *world) connect(ctx context.Context, destination string) (*session, error) {
	m := w.machines[destination]
	host := Host{Version: "v1", Describe: m.describe, Status: m.status, Run: m.run, Dial: m.ns.Dial, Listen: m.listen}
	requests, requestWriter := io.Pipe()
	answers, answerWriter := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		answerWriter.CloseWithError(Serve(ctx, host, requests, answerWriter))
	}()
	s := &session{in: requestWriter, out: bufio.NewReader(answers), dialed: m.dialed}
	s.wait = func() string {
		<-done
		return ""
	}
	return s, s.greet()
}

func (m *fakeMachine) listen(network, address string) (listener net.Listener, err error) {
	err = m.ns.Do(func() (err error) {
		listener, err = net.Listen(network+"4", address)
		return err
	})
	return listener, err
}

func (m *fakeMachine) describe(context.Context) (Facts, error) { return m.facts, nil }

func (m *fakeMachine) status(context.Context) (Status, error) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if !m.facts.Service.Running {
		return Status{}, errors.New("the server is not running")
	}
	s := Status{Servers: map[string]string{}, Nodes: map[string]string{}}
	for name, other := range m.w.machines {
		if other.cluster != m.cluster || other.facts.Service.ClusterID == "" {
			continue
		}
		s.Nodes[name] = other.notReady
		if other.facts.Service.Role == pki.RoleServer {
			s.Servers[name] = ""
		}
	}
	return s, nil
}

// kubeconfig has a wrong address, and fields that the laptop must not copy. All of them contain the word planted.
func (m *fakeMachine) kubeconfig(user string) (Output, error) {
	pair, err := m.cluster.authority.Issue(pki.Subject{User: user}, time.Now())
	id := pki.Identity{Pair: pair, AuthorityPEM: m.cluster.authority.CertPEM}
	plant := strings.NewReplacer(
		"  user:\n", "  user:\n    tokenFile: /planted\n    as: planted\n    exec: {command: /planted}\n",
		"  cluster:\n", "  cluster:\n    proxy-url: http://planted.invalid\n    tls-server-name: planted\n")
	return Output{Stdout: plant.Replace(string(id.Kubeconfig("https://planted.invalid", user)))}, err
}

func (m *fakeMachine) run(_ context.Context, c Command) (Output, error) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	flags := map[string]string{}
	for _, arg := range c.Args {
		name, value, _ := strings.Cut(arg, "=")
		flags[name] = cmp.Or(value, "true")
		if strings.Contains(arg, "holt1.") {
			m.w.t.Errorf("a token is on the command line %q", c.Args)
		}
	}
	switch c.Args[0] {
	case "check":
		return Output{Stdout: cmp.Or(m.checkJSON, "{}"), Failed: m.checkJSON != ""}, nil
	case "token":
		token, err := pki.NewToken(flags["--role"], m.cluster.id)
		return Output{Stdout: token.String()}, err
	case "kubeconfig":
		return m.kubeconfig(flags["--user"])
	}
	if err := m.install(c, flags); err != nil {
		return Output{Stderr: fmt.Sprint(err, " ", c.Input), Failed: true}, nil
	}
	return Output{}, nil
}

// install has three steps: it writes the configuration, gets an identity, and starts the service.
func (m *fakeMachine) install(c Command, flags map[string]string) error {
	token, _ := pki.ParseToken(c.Input)
	configure := func() error {
		if m.facts.Service != nil {
			return nil
		}
		m.flags = strings.TrimSuffix(strings.Join(c.Args[2:], " "), " --token-file=/dev/stdin")
		s := &Service{Role: cmp.Or(token.Role, pki.RoleServer), RunsPods: true, Port: 6443, Joins: flags["--join"] != "",
			TokenFingerprint: token.Fingerprint, ExternalAPI: flags["--external-api"] != ""}
		s.Address, _ = netip.ParseAddr(flags["--bind"])
		s.ExternalIP, _ = netip.ParseAddr(flags["--node-external-ip"])
		s.TLSNames = list(flags["--tls-san"])
		m.facts.Service = s
		return nil
	}
	for _, step := range []func() error{configure, m.join, m.start, func() error { return nil }} {
		m.w.steps++
		if m.w.steps == m.w.failAt {
			return errors.New("killed")
		}
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (m *fakeMachine) join() error {
	s := m.facts.Service
	if s.ClusterID != "" {
		return nil
	}
	for _, other := range m.w.machines {
		if other.cluster != nil && other.cluster.id == s.TokenFingerprint {
			m.cluster = other.cluster
		}
	}
	if !s.Joins {
		authority, err := pki.NewAuthority(time.Now())
		if err != nil {
			return err
		}
		m.cluster = &fakeCluster{id: pki.Trust{AuthorityPEM: authority.CertPEM}.ClusterID(), authority: authority}
		m.w.founded++
	}
	if m.cluster == nil {
		return errors.New("invalid token")
	}
	s.ClusterID = m.cluster.id
	s.AuthorityPEM = m.cluster.authority.CertPEM
	return nil
}

func (m *fakeMachine) start() error {
	s := m.facts.Service
	wasRunning := s.Running
	s.Running = true
	if wasRunning || s.Role != pki.RoleServer {
		return nil
	}
	pair, err := m.cluster.authority.Issue(pki.Subject{User: "server", DNS: []string{apiName}}, time.Now())
	if err != nil {
		return err
	}
	certificate, err := tls.X509KeyPair(pair.CertPEM, pair.KeyPEM)
	if err != nil {
		return err
	}
	address := s.Address.String()
	if s.ExternalAPI {
		address = ""
	}
	listener, err := m.listen("tcp", address+":6443")
	if err != nil {
		return err
	}
	m.w.t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_ = tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{certificate}}).Handshake()
			_ = conn.Close()
		}
	}()
	return nil
}
