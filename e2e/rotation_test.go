package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

const rotationNamespace = "rotation"

// TestRotation replaces all keys of three servers and three agents under load, and kills the leader in each phase. A second
// rotation goes on without a node, which then joins again.
func TestRotation(t *testing.T) {
	sideBySide(t, long)
	c := ownCluster(t, harness.Size{Servers: 3, Agents: 3})
	port := whoamiIn(t, c, rotationNamespace, 3)
	kubectl(t, c, "create", "rolebinding", "edit", "-n", rotationNamespace, "--clusterrole=edit", "--serviceaccount=rotation:default")
	pods, err := c.AwaitPods(within(t, bound), rotationNamespace, "", 3, nil)
	testkit.Must(t, err)
	r := &rotationRun{t: t, cluster: c, pod: pods[0]}
	oldAdmin := c.Identity()
	oldToken := r.podFile("token")
	oldJoin := token(t, c, localcluster.RoleAgent)
	oldNode, err := pki.LoadIdentity(r.data("agent-1", "tls"))
	testkit.Must(t, err)
	oldGossip, err := os.ReadFile(r.data("server-1", "gossip.key"))
	testkit.Must(t, err)
	if opened := r.openedBy(oldAdmin, oldNode, oldToken, oldGossip); len(opened) != 3*4+3*2 {
		t.Fatalf("before the rotation, the keys open only %q", opened)
	}
	stopWriting := r.startWriting()
	load := harness.StartLoad(20, nodeURL(c.Agents()[0], port), nodeURL(c.Agents()[1], port))

	r.killLeaderAfter(holtapi.PhaseNone)
	r.killLeaderAfter(holtapi.PhaseAdd)
	watch, err := c.API.Stream(t.Context(), client.Request{Method: http.MethodGet, Path: "/api/v1/nodes", Query: "watch=1"})
	testkit.Must(t, err)
	defer watch.Close()
	r.rotate(1, "the old keys are still trusted")
	if _, err := r.step(holtapi.PhaseUse); err == nil || !strings.Contains(err.Error(), "your certificate was signed by the old CA") {
		t.Fatalf("dropping with the old kubeconfig: %v", err)
	}
	r.adoptNewKubeconfig()
	r.killLeaderAfter(holtapi.PhaseUse)
	r.rotate(0, "Done.")

	checkWritten(t, c, rotationNamespace, stopWriting())
	if report := load.Stop(); strings.Contains(report.String(), "refused") || len(report.Pods) != 3 {
		t.Errorf("the Service has noticed: %s", report)
	}
	if opened := r.openedBy(oldAdmin, oldNode, oldToken, oldGossip); len(opened) > 0 {
		t.Errorf("the old keys still open %q", opened)
	}
	late := time.AfterFunc(bound, func() { _ = watch.Close() })
	_, _ = io.Copy(io.Discard, watch)
	if !late.Stop() {
		t.Error("a watch of the old CA goes on")
	}
	s := newStranger(t, c)
	s.refusedAgent(t, s.agent(oldJoin), "the token is not valid here")
	if got := r.podFile("ca.crt"); got != string(c.Identity().AuthorityPEM) {
		t.Errorf("the pod's bundle is not the new CA alone:\n%s", got)
	}
	r.execInAll(pods)
	checkSameLives(t, c, rotationNamespace, "", harness.Lives(pods))
	runImage(t, c, "default", "pushed", mustPush(t, c, whoamiArchive(), "default", "app:1").String())
	awaitOnePod(t, c, "default", "pushed")

	r.leaveOut("agent-3")
	pods, err = c.AwaitPods(within(t, bound), rotationNamespace, "", 3, nil)
	testkit.Must(t, err)
	r.execInAll(pods)
}

type rotationRun struct {
	t       *testing.T
	cluster *harness.Cluster
	pod     corev1.Pod // the writers have its token
	volume  string     // the folder of that token

	// killing is held while a server is killed, because a write at that server would have an unknown outcome.
	killing sync.RWMutex
	dead    string // guarded by killing
}

func (r *rotationRun) data(host string, names ...string) string {
	return filepath.Join(r.cluster.Local.Dir(), "hosts", host, "data", filepath.Join(names...))
}

// podFile reads a file of the pod's service account. It is in a tmpfs of the host, so the path leads through that host's agent.
func (r *rotationRun) podFile(name string) string {
	hosts, err := r.cluster.Local.Hosts(within(r.t, bound))
	testkit.Must(r.t, err)
	for _, h := range hosts {
		if h.Name == r.pod.Spec.NodeName {
			dir := r.data(h.Name, "pods", string(r.pod.UID), "volumes", "v", r.pod.Spec.Volumes[0].Name)
			r.volume = filepath.Join("/proc", strconv.Itoa(h.PID), "root", dir)
		}
	}
	data, err := os.ReadFile(filepath.Join(r.volume, name))
	testkit.Must(r.t, err)
	return string(data)
}

// bearer is a client.Login that asks for its token before each request.
type bearer func() ([]byte, error)

func (b bearer) Header(context.Context) (http.Header, error) {
	token, err := b()
	return http.Header{"Authorization": {"Bearer " + string(token)}}, err
}

func (bearer) Refused() {}

// startWriting writes at each server as a program in a pod does: it reads the CA once, and the token again and again.
func (r *rotationRun) startWriting() (stop func() (acked []string)) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(r.podFile("ca.crt")))
	tokenFile := filepath.Join(r.volume, "token")
	writing, cancel := context.WithCancel(r.t.Context())
	var wg sync.WaitGroup
	r.t.Cleanup(wg.Wait)
	var mu sync.Mutex
	var acked []string
	for _, server := range r.cluster.Servers() {
		api, err := client.NewWithTimeout([]string{harness.URL(server)}, &tls.Config{RootCAs: roots}, "e2e", 15*time.Second)
		testkit.Must(r.t, err)
		api.Login = bearer(func() ([]byte, error) { return os.ReadFile(tokenFile) })
		write := func(name string) error {
			r.killing.RLock()
			defer r.killing.RUnlock()
			if r.dead == server.Name {
				return nil
			}
			ctx, cancel := context.WithTimeout(context.Background(), bound)
			defer cancel()
			err := api.Create(ctx, harness.ConfigMaps, &corev1.ConfigMap{
				ObjectMeta: metav1.ObjectMeta{Namespace: rotationNamespace, Name: name}, Data: map[string]string{"written": name}})
			mu.Lock()
			defer mu.Unlock()
			acked = append(acked, name)
			return err
		}
		wg.Go(func() {
			defer api.Close()
			for i := 0; harness.Sleep(writing, 20*time.Millisecond); i++ {
				if err := write(fmt.Sprintf("%s-%d", server.Name, i)); err != nil {
					r.t.Errorf("a write at %s failed: %v", server.Name, err)
					return
				}
			}
		})
	}
	return func() []string {
		cancel()
		wg.Wait()
		r.t.Logf("%d writes", len(acked))
		return acked
	}
}

func (r *rotationRun) step(from holtapi.RotationPhase) (s holtapi.RotationStatus, err error) {
	err = r.cluster.API.Do(within(r.t, bound), client.Request{Method: http.MethodPost, Path: holtapi.PathRotation,
		Body: holtapi.RotationStep{From: from, Keys: holtapi.RotatableKeys}}, &s)
	return s, err
}

// killLeaderAfter begins the phase after from, and kills the leader at once. holt rotate must then wait for that server.
func (r *rotationRun) killLeaderAfter(from holtapi.RotationPhase) {
	r.t.Helper()
	c := r.cluster
	leader, err := c.Leader(within(r.t, bound))
	testkit.Must(r.t, err)
	testkit.Must(r.t, harness.AwaitCommand(within(r.t, bound), "the next phase begins", func(context.Context) error {
		if s, err := r.step(from); err != nil || s.Phase != from.Next() {
			return fmt.Errorf("%+v, %v", s, err)
		}
		return nil
	}))
	r.killing.Lock()
	r.dead = leader
	err = c.Local.KillProcess(within(r.t, bound), leader)
	r.killing.Unlock()
	testkit.Must(r.t, err)
	r.interruptAt("waiting for server/" + leader)
	testkit.Must(r.t, c.Local.Start(within(r.t, bound), leader))
	testkit.Must(r.t, harness.Await(within(r.t, bound), leader+" serves", func(ctx context.Context) error {
		return c.At(leader).Get(ctx, harness.NodesKind, "", "agent-1", &corev1.Node{})
	}))
	r.killing.Lock()
	r.dead = ""
	r.killing.Unlock()
}

func (r *rotationRun) command(args ...string) *exec.Cmd {
	args = append([]string{"rotate", "--kubeconfig", r.cluster.Local.Kubeconfig(), "--token-grace", "0"}, args...)
	return exec.CommandContext(within(r.t, 3*bound), programs.Holt, args...)
}

// interruptAt runs holt rotate until it prints the text.
func (r *rotationRun) interruptAt(text string, args ...string) {
	r.t.Helper()
	cmd := r.command(args...)
	out, err := cmd.StdoutPipe()
	testkit.Must(r.t, err)
	cmd.Stderr = cmd.Stdout
	testkit.Must(r.t, cmd.Start())
	defer func() { _ = errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait()) }()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		r.t.Log(lines.Text())
		if strings.Contains(lines.Text(), text) {
			return
		}
	}
	r.t.Fatalf("holt rotate has not printed %q", text)
}

func (r *rotationRun) rotate(exitCode int, says string, args ...string) {
	r.t.Helper()
	cmd := r.command(args...)
	out, err := cmd.CombinedOutput()
	r.t.Logf("holt rotate %s:\n%s", args, out)
	if cmd.ProcessState.ExitCode() != exitCode || !strings.Contains(string(out), says) {
		r.t.Fatalf("got %v, want the exit code %d and %q", err, exitCode, says)
	}
}

func (r *rotationRun) adoptNewKubeconfig() {
	file := r.cluster.Local.Kubeconfig()
	testkit.Must(r.t, os.Rename(file+".new", file))
	testkit.Must(r.t, r.cluster.Connect(within(r.t, bound)))
}

// openedBy lists what the credentials open: the API and gossip on each server, and TLS and gossip on each agent.
func (r *rotationRun) openedBy(admin, node pki.Identity, token string, gossipKey []byte) (opened []string) {
	try := func(what string, h localcluster.Host, err error) {
		if err == nil {
			opened = append(opened, h.Name+" by "+what)
		}
	}
	for _, h := range r.cluster.Servers() {
		try("the administrator's certificate", h, r.ask(harness.URL(h), admin, ""))
		try("a node's certificate", h, r.ask(harness.URL(h), node, ""))
		try("a pod's token", h, r.ask(harness.URL(h), pki.Identity{AuthorityPEM: admin.AuthorityPEM}, token))
		try("the gossip key", h, r.gossip(h, gossipKey))
	}
	for _, h := range r.cluster.Agents() {
		var answer apierrors.APIStatus // the port refuses administrators, but only after the handshake
		if errors.As(r.ask("https://"+net.JoinHostPort(h.Address, strconv.Itoa(ports.Kubelet)), admin, ""), &answer) {
			try("a certificate", h, nil)
		}
		try("the gossip key", h, r.gossip(h, gossipKey))
	}
	return opened
}

func (r *rotationRun) ask(url string, id pki.Identity, token string) error {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(id.AuthorityPEM)
	if pair, err := tls.X509KeyPair(id.CertPEM, id.KeyPEM); err == nil { // shown also if the server asks for another CA
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	api, err := client.NewWithTimeout([]string{url}, config, "e2e", 15*time.Second)
	testkit.Must(r.t, err)
	defer api.Close()
	if token != "" {
		api.Login = bearer(func() ([]byte, error) { return []byte(token), nil })
	}
	_, err = api.Fetch(within(r.t, bound), "/api")
	return err
}

// gossip exchanges the lists of members with a host, and forgets the answer.
func (r *rotationRun) gossip(h localcluster.Host, key []byte) error {
	own, err := r.cluster.Gateway()
	testkit.Must(r.t, err)
	config := memberlist.DefaultLANConfig()
	config.Name = "visitor"
	config.BindAddr = own.String()
	config.BindPort = 0
	config.SecretKey = key
	config.Logger = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	config.TCPTimeout = bound
	visitor, err := memberlist.Create(config)
	testkit.Must(r.t, err)
	_, err = visitor.Join([]string{net.JoinHostPort(h.Address, strconv.Itoa(ports.Gossip))})
	return errors.Join(err, visitor.Shutdown())
}

// execInAll shows that servers and agents trust each other.
func (r *rotationRun) execInAll(pods []corev1.Pod) {
	for _, pod := range pods {
		// The image has no other program. Its usage comes back through the stream.
		out, err := r.cluster.Kubectl(within(r.t, bound), "exec", "-n", rotationNamespace, pod.Name, "--", "/bin/whoami", "-h")
		if !strings.Contains(fmt.Sprint(out, err), "-listen") {
			r.t.Errorf("exec in %s: %s, %v", pod.Name, out, err)
		}
	}
}

// leaveOut rotates the CA by force while the node is off. The node then joins with a new token, and keeps its Node.
func (r *rotationRun) leaveOut(node string) {
	c := r.cluster
	var before, after corev1.Node
	testkit.Must(r.t, c.API.Get(within(r.t, bound), harness.NodesKind, "", node, &before))
	testkit.Must(r.t, c.Local.Stop(within(r.t, bound), node))
	r.interruptAt("kubectl delete node "+node, "ca")
	r.rotate(0, "Done.", "ca", "--force", "--yes")
	_, err := c.Leader(within(r.t, bound)) // holt hosts needs no new kubeconfig
	testkit.Must(r.t, err)
	r.adoptNewKubeconfig()

	fresh := strings.TrimSpace(holt(r.t, "token", "create", "--kubeconfig", c.Local.Kubeconfig()))
	s := newStranger(r.t, c)
	testkit.Must(r.t, c.AwaitNode(within(r.t, bound), node, false))
	s.refusedAgent(r.t, s.join(localcluster.RoleAgent, node, s.dir+"/agent", fresh), "kubectl delete node "+node)
	testkit.Must(r.t, os.WriteFile(filepath.Join(c.Local.Dir(), "agent-token"), []byte(fresh), 0o600))
	testkit.Must(r.t, c.Local.Start(within(r.t, bound), node))
	testkit.Must(r.t, c.AwaitNode(within(r.t, bound), node, true))
	testkit.Must(r.t, c.API.Get(within(r.t, bound), harness.NodesKind, "", node, &after))
	if after.UID != before.UID {
		r.t.Errorf("%s has another Node", node)
	}
}
