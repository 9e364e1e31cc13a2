package sites

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
)

func TestTheNextProcessGetsEverything(t *testing.T) {
	events := make(chan string, 1)
	f := newFixture(t, func(c *Config) { c.Warn = func(reason, _ string) { events <- reason } })
	f.addBackend("outside", "198.51.100.1:80", httptest.NewServer)
	f.apply(ingresstest.New("i", "Prefix h/ a", "tls s h"), ingresstest.Certificate(t, "s", "first", "h"),
		ingresstest.New("j", "Prefix g/ b", "auth-url: http://198.51.100.1.test/check"))
	f.child.Load().Kill()
	if reason := <-events; reason != "SiteProcessEnded" {
		t.Error(reason)
	}
	f.expect("https://h/ -> 200 a; certificate first", "g/ -> 401", "g/ Cookie:session=1 -> 200 b")
}

func TestANodeWhoseProcessCannotStartLeavesTheStatus(t *testing.T) {
	f := newFixture(t)
	f.apply(ingresstest.New("i", "default a"))
	f.cannotStart.Store(true)
	f.child.Load().Kill()
	f.awaitReport(`<{"blocked":{"443":"the site process fails to start (no start)`)
	answer := make(chan string)
	go func() { answer <- f.mismatch("h/ -> 200 a") }()
	f.cannotStart.Store(false)
	if m := <-answer; m != "" {
		t.Error(m)
	}
	f.awaitReport(`<{"ports":[80,443]}>`)
}

func TestANewSiteDoesNotWaitForTheLastRequests(t *testing.T) {
	f := newFixture(t)
	f.apply(ingresstest.New("i", "default a"))
	answer := make(chan string, 1)
	first := f.child.Load()
	go func() { answer <- f.mismatch("h/slow -> 200 a") }()
	<-f.arrived
	f.apply()
	f.apply(ingresstest.New("i", "default b"))
	f.expect("h/ -> 200 b")
	close(f.release)
	if m := <-answer; m != "" || f.child.Load() == first {
		t.Errorf("%q; the process is the same: %v", m, f.child.Load() == first)
	}
}

func TestPoliciesHoldForPooledConnections(t *testing.T) {
	var denied atomic.Bool
	changed := make(chan struct{})
	f := newFixture(t, func(c *Config) {
		c.Permits = func(netip.AddrPort) bool { return !denied.Load() }
		c.PermitsChanged = changed
	})
	f.apply(ingresstest.New("i", "default a"))
	f.expect("h/ -> 200 a")
	for _, want := range []string{"h/ -> 503", "h/ -> 200 a"} {
		denied.Store(!denied.Load())
		changed <- struct{}{}
		f.awaitAnswer(want)
	}
}

type lineWriter chan string

func (w lineWriter) Write(p []byte) (int, error) {
	w <- string(p)
	return len(p), nil
}

func TestAccessLogAndMetricsReachTheAgent(t *testing.T) {
	lines := make(lineWriter, 1)
	f := newFixture(t, func(c *Config) { c.AccessLog = lines })
	f.apply(ingresstest.New("i", "Prefix h/ a"), &corev1.ConfigMap{Data: map[string]string{"access-log": "common"},
		ObjectMeta: metav1.ObjectMeta{Namespace: feed.SettingsNamespace, Name: feed.SettingsName}})
	f.expect("h/x -> 200 a")
	if line := <-lines; !strings.HasSuffix(line, "\"GET /x HTTP/1.1\" 200 4\n") {
		t.Errorf("the access log has %q", line)
	}
	if c, err := f.sites.Counters(); err != nil || len(c) != 1 || c[0].ID == 0 || c[0].Name != "i" || c[0].Total != 1 || slices.Max(c[0].Latency[:]) != 1 {
		t.Errorf("the counters are %+v, %v", c, err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(f.sites)
	const route = `controller_class="holt",controller_namespace="kube-system",controller_pod="n1",host="h",ingress="i",` +
		`kind="Ingress",method="GET",namespace="default",path="/",service="a",status="200"`
	f.await(func() string {
		w := httptest.NewRecorder()
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
		for _, want := range []string{
			"# TYPE nginx_ingress_controller_requests counter", "nginx_ingress_controller_requests{" + route + "} 1",
			"nginx_ingress_controller_request_duration_seconds_bucket{" + route + `,le="+Inf"} 1`,
			"nginx_ingress_controller_response_size_sum{" + route + "} 4", "# TYPE nginx_ingress_controller_config_hash gauge",
			"holt_access_log_dropped_lines_total 0", "holt_sites_client_connections_refused_total 0",
			"# TYPE holt_sites_process_resident_memory_bytes gauge",
		} {
			if !strings.Contains(w.Body.String(), want+"\n") {
				return fmt.Sprintf("the metrics lack %s:\n%s", want, w.Body)
			}
		}
		return ""
	})
}
