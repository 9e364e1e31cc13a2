package metrics_test

import (
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/slowness"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/consensus"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/monitoring/metrics"
)

func scrape(t *testing.T, s *metrics.Set) string {
	t.Helper()
	w := httptest.NewRecorder()
	s.Handler(slog.New(slog.DiscardHandler)).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if w.Code != 200 {
		t.Fatalf("%d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

func wants(t *testing.T, text string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains(text, "\n"+line+"\n") {
			t.Errorf("there is no %s", line)
		}
	}
	if t.Failed() {
		t.Log(text)
	}
}

var pods = api.Traffic{Verb: "LIST", Version: "v1", Resource: "pods", Scope: "namespace"}

func TestRequests(t *testing.T) {
	s := metrics.New("v1")
	for _, code := range []int{200, 200, 404} {
		one := s.API().Series(pods)
		one.Began()
		one.Ended(code, 5000, 30*time.Millisecond)
	}
	watch := s.API().Series(api.Traffic{Verb: "WATCH", Group: "apps", Version: "v1", Resource: "deployments", Scope: "cluster", LongRunning: true})
	watch.Began()
	watch.Began()
	watch.Sent(1500)
	watch.Ended(200, 1500, time.Hour)
	s.API().Series(api.Traffic{Verb: "POST", Version: "v1", Resource: "pods", Scope: "resource", DryRun: true}).Ended(201, 1, time.Millisecond)
	s.API().Admitted("admit", "CREATE", true, time.Millisecond)
	for _, subresource := range []string{"", "eviction"} {
		s.API().Series(api.Traffic{Verb: "POST", Version: "v1", Resource: "pods", Subresource: subresource}).Ended(429, 1, time.Millisecond)
	}
	s.Scheduler().Scheduled(40, time.Second)
	request := httptest.NewRequest("GET", "https://server/", nil)
	request.TLS.VerifiedChains = [][]*x509.Certificate{{{NotAfter: time.Now().Add(3 * time.Hour)}}}
	s.WithClientCertificates(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), request)
	if n := strings.Count(scrape(t, s), "\napiserver_request_terminations_total{"); n != 1 {
		t.Errorf("%d series of terminations; a refused eviction is not one", n)
	}
	s.Committed(3 * time.Millisecond)
	loop := s.Loops().Loop("replicaset")
	loop.Due(5)
	loop.Waited(time.Second)
	loop.Planned(5, 2, time.Millisecond)
	wants(t, scrape(t, s),
		`apiserver_request_total{code="200",component="apiserver",dry_run="",group="",resource="pods",scope="namespace",subresource="",verb="LIST",version="v1"} 2`,
		`apiserver_request_total{code="404",component="apiserver",dry_run="",group="",resource="pods",scope="namespace",subresource="",verb="LIST",version="v1"} 1`,
		`apiserver_request_total{code="201",component="apiserver",dry_run="All",group="",resource="pods",scope="resource",subresource="",verb="POST",version="v1"} 1`,
		`apiserver_request_duration_seconds_bucket{component="apiserver",dry_run="",group="",resource="pods",scope="namespace",subresource="",verb="LIST",version="v1",le="0.05"} 3`,
		`apiserver_request_sli_duration_seconds_count{component="apiserver",group="",resource="pods",scope="namespace",subresource="",verb="LIST",version="v1"} 3`,
		fmt.Sprintf(`kubernetes_build_info{build_date="",compiler="gc",git_commit="",git_tree_state="clean",git_version="v1.37.2+holt",`+
			`go_version=%q,major="1",minor="37",platform=%q} 1`, api.DefaultVersion.GoVersion, api.DefaultVersion.Platform),
		`apiserver_response_sizes_bucket{component="apiserver",group="",resource="pods",scope="namespace",subresource="",verb="LIST",version="v1",le="10000"} 3`,
		`apiserver_longrunning_requests{component="apiserver",group="apps",resource="deployments",scope="cluster",subresource="",verb="WATCH",version="v1"} 1`,
		`apiserver_watch_events_total{group="apps",resource="deployments",version="v1"} 1`,
		`apiserver_admission_step_admission_duration_seconds_count{operation="CREATE",rejected="true",type="admit"} 1`,
		`holt_raft_commit_duration_seconds_bucket{le="0.005"} 1`,
		`workqueue_adds_total{name="replicaset"} 5`, `workqueue_retries_total{name="replicaset"} 2`, `workqueue_depth{name="replicaset"} 2`,
		`workqueue_work_duration_seconds_count{name="replicaset"} 1`,
		`workqueue_queue_duration_seconds_sum{name="replicaset"} 1`, `scheduler_pod_scheduling_sli_duration_seconds_count{attempts="15+"} 1`,
		`apiserver_request_terminations_total{code="429",component="apiserver",group="",resource="pods",scope="",subresource="",verb="POST",version="v1"} 1`,
		`apiserver_client_certificate_expiration_seconds_bucket{le="7200"} 0`, `apiserver_client_certificate_expiration_seconds_bucket{le="21600"} 1`,
		`holt_build_info{version="v1"} 1`)
}

type member struct{}

func (member) Status() consensus.Status {
	return consensus.Status{Role: "leader", Voter: true, Leader: "a", Term: 7, CommitIndex: 12, AppliedIndex: 11,
		HeartbeatTimeout: 1600 * time.Millisecond, Syncs: slowness.Summary{Count: 2, Mean: 80 * time.Millisecond}}
}

func (member) Members() []consensus.Member {
	return []consensus.Member{{Voter: true}, {Voter: true}, {}}
}

func TestState(t *testing.T) {
	r := kinds.Builtin()
	store := fsm.New(r.Schema(), 0)
	s := metrics.New("v1")
	load := metrics.Load{API: func() api.Load { return api.Load{Reads: 1, Writes: 2, WaitingReads: 3, WaitingWrites: 4} },
		Audit: func() audit.Stats {
			return audit.Stats{Events: 5, Lost: 1, Levels: map[audit.Level]uint64{audit.Metadata: 9}}
		}}
	if err := s.Register(metrics.NewState(store, r, member{})); err != nil {
		t.Fatal(err)
	}
	if err := s.Register(load); err != nil {
		t.Fatal(err)
	}
	wants(t, scrape(t, s), `apiserver_storage_objects{resource="configmaps"} 0`, `holt_fsm_revision 0`)
	raw, err := r.ByStore("configmaps").Encode(r.ByStore("configmaps").New())
	if err != nil {
		t.Fatal(err)
	}
	data, err := fsm.Command{Ops: []fsm.Op{{Verb: fsm.Create, Resource: "configmaps", Namespace: "n", Name: "a", Raw: raw}}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Apply(1, data); err != nil {
		t.Fatal(err)
	}
	wants(t, scrape(t, s),
		`holt_raft_term 7`, `holt_raft_commit_index 12`, `holt_raft_applied_index 11`, `holt_raft_is_leader 1`, `holt_raft_has_leader 1`,
		`holt_raft_voters 2`, `holt_raft_log_write_mean_seconds 0.08`,
		`holt_raft_heartbeat_timeout_seconds 1.6`, `holt_fsm_revision 1`, `holt_fsm_objects 1`, `holt_fsm_events 1`,
		`apiserver_storage_objects{resource="configmaps"} 1`, `apiserver_storage_objects{resource="deployments.apps"} 0`,
		`apiserver_resource_objects{group="apps",resource="deployments"} 0`,
		`apiserver_current_inflight_requests{request_kind="mutating"} 2`, `apiserver_current_inflight_requests{request_kind="readOnly"} 1`,
		`apiserver_current_inqueue_requests{request_kind="mutating"} 4`,
		`apiserver_audit_event_total 5`, `apiserver_audit_error_total{plugin="log"} 1`, `apiserver_audit_level_total{level="Metadata"} 9`)
}

func TestVolumesAreCountedByHealth(t *testing.T) {
	c := ct.New(t)
	s := metrics.New("v1")
	c.Put(ct.Node("a", 1, time.Now()))
	here := copies.Copy{Node: "a", State: copies.Current}
	gone := copies.Copy{Node: "gone", State: copies.Current}
	for name, spec := range map[string]copies.Spec{
		"sized": {Copies: []copies.Copy{here}}, "snapshot": {Snapshot: true, Copies: []copies.Copy{gone}},
		"replicated": {Mirror: &copies.Mirror{Primary: "a"}, Copies: []copies.Copy{here, gone}},
	} {
		c.Put(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec})
	}
	if err := s.Register(metrics.NewState(c.Store, c.Kinds, member{})); err != nil {
		t.Fatal(err)
	}
	wants(t, scrape(t, s), `holt_volumes{health="Healthy"} 1`, `holt_volumes{health="Degraded"} 1`, `holt_volumes{health="Unavailable"} 0`)
}

func TestNothingIsRegisteredTwice(t *testing.T) {
	s := metrics.New("v1")
	load := metrics.Load{API: func() api.Load { return api.Load{} }}
	if err := s.Register(load); err != nil {
		t.Fatal(err)
	}
	if s.Register(load) == nil {
		t.Error("registered twice")
	}
}

// BenchmarkSeries is what one request costs.
func BenchmarkSeries(b *testing.B) {
	a := metrics.New("v1").API()
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			s := a.Series(pods)
			s.Began()
			s.Ended(200, 100, time.Millisecond)
		}
	})
}

// BenchmarkClientCertificates is what one request with a certificate costs besides.
func BenchmarkClientCertificates(b *testing.B) {
	handler := metrics.New("v1").WithClientCertificates(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	request := httptest.NewRequest("GET", "https://server/", nil)
	request.TLS.VerifiedChains = [][]*x509.Certificate{{{NotAfter: time.Now().AddDate(0, 6, 0)}}}
	b.ReportAllocs()
	for b.Loop() {
		handler.ServeHTTP(nil, request)
	}
}
