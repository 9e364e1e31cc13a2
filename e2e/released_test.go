package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/testkit"
)

// TestReleasedInterfaceStays asks a cluster for every route, resource and metric in testdata/released. Additions are
// free. The cluster is the test's own, because one route rotates the keys.
func TestReleasedInterfaceStays(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 1})
	kubectl(t, c, "run", "p", "--image=holt.local/whoami:1", "--override-type=strategic",
		`--overrides={"spec":{"containers":[{"name":"p","readinessProbe":{"tcpSocket":{"port":8080},"periodSeconds":1}}]}}`)
	kubectl(t, c, "wait", "pod/p", "--for=condition=Ready", "--timeout=90s")
	makeTraffic(t, c)

	tls, err := c.Identity().ClientTLS()
	testkit.Must(t, err)
	api := &http.Transport{TLSClientConfig: tls, ForceAttemptHTTP2: true}
	defer api.CloseIdleConnections()
	eachReleased(t, "routes.txt", routeAnswers(api, harness.URL(c.Servers()[0])))

	socket := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(c.Local.RunDir("agent-1"), "images", "control.sock"))
	}}
	defer socket.CloseIdleConnections()
	eachReleased(t, "imagesocket.txt", routeAnswers(socket, "http://agent"))

	eachReleased(t, "resources.txt", func(ctx context.Context, line []string) error {
		path := line[0]
		name := line[1]
		verbs := line[2:]
		var list metav1.APIResourceList
		if err := c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: path}, &list); err != nil {
			return err
		}
		i := slices.IndexFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Name == name })
		for _, verb := range verbs {
			if i < 0 || !slices.Contains(list.APIResources[i].Verbs, verb) {
				return fmt.Errorf("discovery does not offer %s of %s", verb, name)
			}
		}
		return nil
	})

	eachReleased(t, "metrics.txt", func(ctx context.Context, line []string) error {
		path := line[0]
		name := line[1]
		kind := line[2]
		text, err := c.API.Fetch(ctx, path)
		if err == nil && !strings.Contains(string(text), "# TYPE "+name+" "+kind+"\n") {
			err = fmt.Errorf("there is no %s of this name", kind)
		}
		return err
	})
}

// makeTraffic makes the metrics of Services and sites appear.
func makeTraffic(t *testing.T, c *harness.Cluster) {
	agent := c.Agents()[0]
	port := whoamiIn(t, c, "traffic", 1)
	_, err := harness.AwaitAnswers(within(t, bound), nodeURL(agent, port), 1)
	testkit.Must(t, err)
	certificate := ingresstest.Certificate(t, "site", "site.example")
	certificate.Namespace = "traffic"
	testkit.Must(t, c.API.Create(within(t, bound), secretsResource, certificate))
	kubectl(t, c, "create", "ingress", "-n", "traffic", "site", "--rule=site.example/*=whoami:80,tls=site")
	testkit.Must(t, harness.Await(within(t, bound), "the site answers", func(ctx context.Context) error {
		return newSiteClient(agent.Address).once(ctx, "site.example", "site.example")
	}))
}

// eachReleased waits until check accepts the words of each line of a file. A new pod's metrics take some seconds.
func eachReleased(t *testing.T, file string, check func(context.Context, []string) error) {
	t.Run(file, func(t *testing.T) {
		data, err := os.ReadFile(filepath.Join("testdata", "released", file))
		testkit.Must(t, err)
		for line := range strings.Lines(string(data)) {
			if strings.HasPrefix(line, "#") {
				continue
			}
			testkit.Must(t, harness.Await(within(t, bound), "the cluster offers "+strings.TrimSpace(line), func(ctx context.Context) error {
				return check(ctx, strings.Fields(line))
			}))
		}
	})
}

func routeAnswers(transport http.RoundTripper, base string) func(context.Context, []string) error {
	return func(ctx context.Context, line []string) error {
		method := line[0]
		path := line[1]
		status := line[2]
		word := strings.Join(line[3:], " ")
		request, err := http.NewRequestWithContext(ctx, method, base+path, nil)
		if err != nil {
			return err
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err == nil && (strconv.Itoa(response.StatusCode) != status || !strings.Contains(string(body), word)) {
			err = fmt.Errorf("the answer is %s: %.300q", response.Status, body)
		}
		return err
	}
}
