package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

// TestTheVirtualIPMovesWithoutAFailedRequest stops the holder of the address, as an upgrade does, and then cuts the power of another.
func TestTheVirtualIPMovesWithoutAFailedRequest(t *testing.T) {
	// 200 TLS handshakes a second take most of two cores. Another cluster would leave room for only a few.
	alone(t)
	c := ownCluster(t, harness.Size{Servers: 3, Combined: true})
	awaitHolder(t, c, "")
	stopWriting := startWritingLikeKubectl(t, c, "default", 5*time.Millisecond)
	for range 3 {
		holder := awaitHolder(t, c, "")
		testkit.Must(t, c.Local.Stop(within(t, bound), holder))
		awaitHolder(t, c, holder)
		testkit.Must(t, c.Local.Start(within(t, bound), holder))
		awaitCaughtUp(t, c, holder)
	}
	checkWritten(t, c, "default", stopWriting())
	_, err := c.AwaitSameState(within(t, bound))
	testkit.Must(t, err)

	// Holt's own commands also outlast a power cut, if they only read. This kubeconfig has no address but the virtual IP.
	kubeconfig := t.TempDir() + "/kubeconfig"
	testkit.Must(t, c.WriteKubeconfig(kubeconfig, virtualIPConfig(t, c).Host, ""))
	holder := awaitHolder(t, c, "")
	testkit.Must(t, c.Local.Pause(t.Context(), holder)) // so that the command's request is still open at the power cut
	list := exec.CommandContext(within(t, bound), programs.Holt, "token", "list", "--kubeconfig", kubeconfig)
	list.Stderr = t.Output()
	testkit.Must(t, list.Start())
	awaitHolder(t, c, holder)
	testkit.Must(t, c.Local.Kill(t.Context(), holder))
	testkit.Must(t, list.Wait())
}

// awaitCaughtUp waits until the server answers a consistent read. AwaitSameState does not suit a cluster under steady writes: it
// has every server hash its whole state, again and again, until all happen to be at the same revision.
func awaitCaughtUp(t *testing.T, c *harness.Cluster, server string) {
	t.Helper()
	read := client.Request{Method: http.MethodGet, Path: "/api/v1/namespaces/default"}
	testkit.Must(t, harness.Await(within(t, bound), server+" has caught up", func(ctx context.Context) error {
		return c.At(server).Do(ctx, read, nil)
	}))
}

// virtualIPConfig returns the current context of the cluster's kubeconfig, which points to the virtual IP.
func virtualIPConfig(t *testing.T, c *harness.Cluster) *rest.Config {
	config, err := clientcmd.BuildConfigFromFlags("", c.Local.Kubeconfig())
	testkit.Must(t, err)
	return config
}

// maxConnectedWrites keeps the writer from starving the servers. A slow machine would otherwise fall behind, until hundreds of
// handshakes delay Raft's heartbeats and an election fails the writes under way. Writes that are still connecting do not count,
// so new ones keep arriving throughout a move of the address.
const maxConnectedWrites = 16

// startWritingLikeKubectl creates a ConfigMap at the virtual IP in each interval, until stop is called. Like kubectl create, each
// write has its own connection and is not repeated. A failed write fails the test.
func startWritingLikeKubectl(t *testing.T, c *harness.Cluster, namespace string, interval time.Duration) (stop func() (acked []string)) {
	config := virtualIPConfig(t, c)
	tlsConfig, err := rest.TLSConfigFor(config)
	testkit.Must(t, err)
	writing, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	var mu sync.Mutex
	var acked []string // guarded by mu
	var connected atomic.Int32
	wg.Go(func() {
		for i := 0; harness.Sleep(writing, interval); i++ {
			if connected.Load() >= maxConnectedWrites {
				continue
			}
			wg.Go(func() {
				name := fmt.Sprint("at-virtual-ip-", i)
				ctx, done := countWhenConnected(&connected)
				defer done()
				if err := createOverNewConnection(ctx, config, tlsConfig, namespace, name); err != nil {
					t.Errorf("%s: a write at the virtual IP failed: %v; its last moves: %q", time.Now().Format(time.StampMilli), err, lastMoves(c))
					return
				}
				mu.Lock()
				defer mu.Unlock()
				acked = append(acked, name)
			})
		}
	})
	return func() []string {
		cancel()
		wg.Wait()
		return acked
	}
}

// lastMoves returns the last line about the virtual IP in each server's log. The lines tell a planned move from a false alarm.
func lastMoves(c *harness.Cluster) (moves []string) {
	move := regexp.MustCompile(`time=(\S+) .*msg="(.*holds the virtual IP)"`)
	for _, server := range c.Servers() {
		log, _ := os.ReadFile(c.Local.LogFile(server.Name)) // the test has already failed
		if matches := move.FindAllSubmatch(log, -1); matches != nil {
			last := matches[len(matches)-1]
			moves = append(moves, fmt.Sprintf("%s at %s: %s", server.Name, last[1], last[2]))
		}
	}
	return moves
}

// countWhenConnected returns the context for one request, which counts in connected from its TLS handshake until done is called.
func countWhenConnected(connected *atomic.Int32) (ctx context.Context, done func()) {
	count := sync.OnceFunc(func() { connected.Add(1) })
	done = func() {
		count() // the request may have failed before its handshake
		connected.Add(-1)
	}
	return httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{TLSHandshakeStart: count}), done
}

func createOverNewConnection(ctx context.Context, config *rest.Config, tlsConfig *tls.Config, namespace, name string) error {
	transport := &http.Transport{TLSClientConfig: tlsConfig.Clone(), ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	api, err := typedcorev1.NewForConfigAndClient(config, &http.Client{Transport: transport, Timeout: bound})
	if err != nil {
		return err
	}
	note := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: map[string]string{"written": name}}
	_, err = api.ConfigMaps(namespace).Create(ctx, note, metav1.CreateOptions{})
	return err
}
