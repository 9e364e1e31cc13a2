package api_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/routes"
)

// auditLog records everything at one level.
type auditLog struct {
	audit.Decision
	mu     sync.Mutex
	events []audit.Event // guarded by mu
}

func (l *auditLog) Decide(auth.Attributes) audit.Decision { return l.Decision }

func (l *auditLog) Write(e *audit.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, *e)
}

// take returns the n events so far once they are there, and forgets them.
func (l *auditLog) take(t *testing.T, n int) []audit.Event {
	t.Helper()
	for tick := time.NewTicker(time.Millisecond); ; <-tick.C {
		l.mu.Lock()
		events := l.events
		if len(events) >= n {
			l.events = nil
			l.mu.Unlock()
			return events
		}
		l.mu.Unlock()
	}
}

func audited(l *auditLog) func(*api.Config) { return func(c *api.Config) { c.Audit = l } }

func TestAuditOfAWrite(t *testing.T) {
	l := &auditLog{Decision: audit.Decision{Level: audit.RequestResponse, OmitManagedFields: true}}
	c := newCluster(t, audited(l))
	l.take(t, 2)
	a := c.must("POST", configMaps+"?fieldManager=f", configMap("a", "1"), 201, "Test-User", "jane", "User-Agent", "tester", "Audit-Id", "my-number")
	if got := a.header.Get("Audit-Id"); got != "my-number" {
		t.Errorf("Audit-Id %q", got)
	}
	events := l.take(t, 2)
	first := events[0]
	last := events[1]
	if first.Stage != audit.RequestReceived || first.ResponseStatus != nil || first.RequestObject != nil {
		t.Errorf("%+v", first)
	}
	if last.Stage != audit.ResponseComplete || last.AuditID != "my-number" || last.Verb != "create" || last.User.Username != "jane" ||
		last.UserAgent != "tester" || last.RequestURI != configMaps+"?fieldManager=f" || last.ResponseStatus.Code != 201 ||
		last.SourceIPs[0] != "127.0.0.1" || last.Annotations[audit.AnnotationDecision] != "allow" {
		t.Errorf("%+v", last)
	}
	want := &audit.ObjectReference{Resource: "configmaps", Namespace: "default", Name: "a", APIVersion: "v1"}
	if diff := cmp.Diff(want, last.ObjectRef); diff != "" {
		t.Error(diff)
	}
	if string(last.RequestObject) == "" || !strings.Contains(string(last.ResponseObject), `"uid"`) ||
		strings.Contains(string(last.ResponseObject), "managedFields") {
		t.Errorf("%s\n%s", last.RequestObject, last.ResponseObject)
	}
}

// Objects in the audit log are JSON, whatever the client speaks.
func TestAuditOfEveryFormat(t *testing.T) {
	l := &auditLog{Decision: audit.Decision{Level: audit.RequestResponse, Omit: []audit.Stage{audit.RequestReceived}}}
	c := newCluster(t, audited(l))
	c.must("POST", configMaps, configMap("a", "1"), 201)
	l.take(t, 2)
	for _, path := range []string{configMaps + "/a", configMaps} {
		for _, accept := range []string{"application/json", "application/yaml", "application/vnd.kubernetes.protobuf"} {
			c.must("GET", path, "", 200, "Accept", accept)
			var got struct{ Kind string }
			if e := l.take(t, 1)[0]; json.Unmarshal(e.ResponseObject, &got) != nil || !strings.HasPrefix(got.Kind, "ConfigMap") {
				t.Errorf("%s as %s: %s", path, accept, e.ResponseObject)
			}
		}
	}
	c.must("PATCH", configMaps+"/a?fieldManager=f", "apiVersion: v1\nkind: ConfigMap\ndata: {x: v}", 200, "Content-Type", applyYAML)
	if e := l.take(t, 1)[0]; !strings.Contains(string(e.RequestObject), `"data":{"x":"v"}`) {
		t.Errorf("%s", e.RequestObject)
	}
}

func TestAuditOfRefusals(t *testing.T) {
	l := &auditLog{Decision: audit.Decision{Level: audit.Metadata, Omit: []audit.Stage{audit.RequestReceived}}}
	c := newCluster(t, audited(l))
	l.take(t, 1)
	c.must("GET", configMaps+"/none", "", 404)
	if e := l.take(t, 1)[0]; e.ResponseStatus.Code != 404 || e.ResponseStatus.Reason != "NotFound" || e.ResponseObject != nil {
		t.Errorf("%+v", e)
	}
	c.must("GET", configMaps, "", 401, "Test-User", "nobody")
	if e := l.take(t, 1)[0]; e.ResponseStatus.Code != 401 || e.Stage != audit.ResponseStarted || e.User.Username != "" {
		t.Errorf("%+v", e)
	}
	c.authz.forbid = func(auth.Attributes) bool { return true }
	c.must("GET", configMaps, "", 403)
	if e := l.take(t, 1)[0]; e.ResponseStatus.Code != 403 || e.Annotations[audit.AnnotationDecision] != "forbid" {
		t.Errorf("%+v", e)
	}
	c.must("GET", "/healthz", "", 200)
	if e := l.take(t, 1)[0]; e.ResponseStatus.Code != 200 || e.ObjectRef != nil || e.Verb != "get" {
		t.Errorf("%+v", e)
	}
}

func TestAuditOfImpersonation(t *testing.T) {
	l := &auditLog{Decision: audit.Decision{Level: audit.Metadata, Omit: []audit.Stage{audit.RequestReceived}}}
	c := newCluster(t, audited(l))
	l.take(t, 1)
	c.must("GET", configMaps, "", 200, "Test-User", "jane", "Impersonate-User", "joe")
	if e := l.take(t, 1)[0]; e.User.Username != "jane" || e.ImpersonatedUser == nil || e.ImpersonatedUser.Username != "joe" {
		t.Errorf("%+v", e)
	}
}

func TestAuditOfAWatch(t *testing.T) {
	l := &auditLog{Decision: audit.Decision{Level: audit.RequestResponse}}
	c := newCluster(t, audited(l))
	l.take(t, 2)
	c.must("GET", configMaps+"?watch=1&timeoutSeconds=1", "", 200)
	var got []audit.Stage
	for _, e := range l.take(t, 3) {
		got = append(got, e.Stage)
	}
	if diff := cmp.Diff([]audit.Stage{audit.RequestReceived, audit.ResponseStarted, audit.ResponseComplete}, got); diff != "" {
		t.Error(diff)
	}
}

func TestAuditOfAPanic(t *testing.T) {
	l := &auditLog{Decision: audit.Decision{Level: audit.Metadata}}
	c := newCluster(t, audited(l), func(cfg *api.Config) {
		mount(cfg, routes.Route{Path: "/boom"}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("boom") }))
	})
	l.take(t, 2)
	c.must("GET", "/boom", "", 500)
	if events := l.take(t, 2); len(events) != 2 || events[1].Stage != audit.Panic || events[1].ResponseStatus.Code != 500 {
		t.Errorf("%+v", events)
	}
}

// meter notes what is counted.
type meter struct {
	mu       sync.Mutex
	answered map[api.Traffic][]int // codes; guarded by mu
	sent     int                   // guarded by mu
}

func (m *meter) Series(t api.Traffic) api.Series              { return &series{m, t} }
func (m *meter) Admitted(string, string, bool, time.Duration) {}

type series struct {
	m *meter
	t api.Traffic
}

func (s *series) Began() {}

func (s *series) Ended(code int, _ int64, _ time.Duration) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	s.m.answered[s.t] = append(s.m.answered[s.t], code)
}

func (s *series) Sent(int) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	s.m.sent++
}

// Requests are counted by what they ask for, and nothing that clients choose is in that.
func TestTraffic(t *testing.T) {
	m := &meter{answered: map[api.Traffic][]int{}}
	c := newClusterOf(t, newCluster(t).store, func(cfg *api.Config) { cfg.Meter = m })
	c.url = serve(t, newHTTP(c.handler()))
	maps := func(verb, scope string) api.Traffic {
		return api.Traffic{Verb: verb, Version: "v1", Resource: "configmaps", Scope: scope}
	}
	dry := maps("POST", "resource")
	dry.DryRun = true
	watch := maps("WATCH", "namespace")
	watch.LongRunning = true
	for _, r := range []struct {
		method, path, body string
		code               int
		want               api.Traffic
		headers            []string
	}{
		{"POST", configMaps, configMap("a", "1"), 201, maps("POST", "resource"), nil},
		{"POST", configMaps + "?dryRun=All", configMap("b", "1"), 201, dry, nil},
		{"GET", configMaps, "", 200, maps("LIST", "namespace"), nil},
		{"GET", "/api/v1/configmaps", "", 200, maps("LIST", "cluster"), nil},
		{"GET", configMaps + "/a", "", 200, maps("GET", "resource"), nil},
		{"PATCH", configMaps + "/a", "{}", 200, maps("PATCH", "resource"), []string{"Content-Type", "application/merge-patch+json"}},
		{"PATCH", configMaps + "/a?fieldManager=f", appliedMap("a", "x", "2"), 200, maps("APPLY", "resource"), []string{"Content-Type", applyYAML}},
		{"GET", configMaps + "?watch=1&timeoutSeconds=1", "", 200, watch, nil},
		{"DELETE", configMaps + "/a", "", 200, maps("DELETE", "resource"), nil},
		{"DELETE", configMaps, "", 200, maps("DELETECOLLECTION", "namespace"), nil},
		{"GET", "/apis/apps/v1/namespaces/x/deployments/d/scale", "", 404,
			api.Traffic{Verb: "GET", Group: "apps", Version: "v1", Resource: "deployments", Subresource: "scale", Scope: "resource"}, nil},
		{"GET", "/apis/evil/v1/namespaces/x/things/d", "", 404, api.Traffic{Verb: "GET"}, nil},
		{"GET", configMaps + "/a/evil", "", 404, maps("GET", "resource"), nil},
		{"GET", "/evil", "", 404, api.Traffic{Verb: "GET"}, nil},
		{"GET", "/livez/ping", "", 200, api.Traffic{Verb: "GET", Subresource: "/livez"}, nil},
		{"GET", configMaps, "", 401, api.Traffic{Verb: "other"}, []string{"Test-User", "nobody"}},
	} {
		c.must(r.method, r.path, r.body, r.code, r.headers...)
		m.mu.Lock()
		if diff := cmp.Diff(map[api.Traffic][]int{r.want: {r.code}}, m.answered); diff != "" {
			t.Errorf("%s %s: %s", r.method, r.path, diff)
		}
		clear(m.answered)
		m.mu.Unlock()
	}
	if m.sent == 0 {
		t.Error("no event of the watch was counted")
	}
}
