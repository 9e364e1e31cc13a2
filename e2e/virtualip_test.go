package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os/exec"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestTheVirtualIPMovesWithoutAFailedRequest stops the holder of the address, as an upgrade does, and then cuts the power of another.
func TestTheVirtualIPMovesWithoutAFailedRequest(t *testing.T) {
	// 200 TLS handshakes a second take most of two cores. Beside another cluster, the writes would queue up without limit.
	alone(t)
	c := ownCluster(t, harness.Size{Servers: 3, Combined: true})
	awaitHolder(t, c, "")
	stopWriting := startWritingLikeKubectl(t, c, "default", 5*time.Millisecond)
	for range 3 {
		holder := awaitHolder(t, c, "")
		testkit.Must(t, c.Local.Stop(within(t, bound), holder))
		awaitHolder(t, c, holder)
		testkit.Must(t, c.Local.Start(within(t, bound), holder))
		_, err := c.AwaitSameState(within(t, bound))
		testkit.Must(t, err)
	}
	checkWritten(t, c, "default", stopWriting())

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

// virtualIPConfig returns the current context of the cluster's kubeconfig, which points to the virtual IP.
func virtualIPConfig(t *testing.T, c *harness.Cluster) *rest.Config {
	config, err := clientcmd.BuildConfigFromFlags("", c.Local.Kubeconfig())
	testkit.Must(t, err)
	return config
}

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
	wg.Go(func() {
		for i := 0; harness.Sleep(writing, interval); i++ {
			wg.Go(func() {
				name := fmt.Sprint("at-virtual-ip-", i)
				if err := createOverNewConnection(config, tlsConfig, namespace, name); err != nil {
					t.Errorf("%s: a write at the virtual IP failed: %v", time.Now().Format(time.StampMilli), err)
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

func createOverNewConnection(config *rest.Config, tlsConfig *tls.Config, namespace, name string) error {
	transport := &http.Transport{TLSClientConfig: tlsConfig.Clone(), ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	api, err := typedcorev1.NewForConfigAndClient(config, &http.Client{Transport: transport, Timeout: bound})
	if err != nil {
		return err
	}
	note := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: map[string]string{"written": name}}
	_, err = api.ConfigMaps(namespace).Create(context.Background(), note, metav1.CreateOptions{})
	return err
}
