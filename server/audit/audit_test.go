package audit_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/auth"
)

const policy = `
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
omitManagedFields: true
rules:
- level: None
  users: ["system:kube-proxy"]
  verbs: [watch]
  resources: [{group: "", resources: [endpoints, services]}]
- level: None
  userGroups: ["system:authenticated"]
  nonResourceURLs: ["/api*", "/version"]
- level: Request
  resources: [{group: "", resources: [configmaps]}]
  namespaces: [kube-system]
  omitManagedFields: false
- level: Metadata
  resources: [{resources: [secrets, configmaps, "pods/log", "*/status"]}, {group: apps}]
  omitStages: [ResponseStarted]
- level: RequestResponse
  resources: [{group: batch, resources: ["jobs/*"]}, {group: policy, resources: ["*"], resourceNames: [one]}]
`

func on(user, verb, group, resource, namespace, name string) auth.Attributes {
	resource, sub, _ := strings.Cut(resource, "/")
	return auth.Attributes{User: auth.User{Name: user, Groups: []string{"system:authenticated"}}, Verb: verb, Group: group,
		Resource: resource, Subresource: sub, Namespace: namespace, Name: name, ResourceRequest: true}
}

func TestDecide(t *testing.T) {
	p, err := audit.Parse([]byte(policy))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what auth.Attributes
		want audit.Level
	}{
		{on("system:kube-proxy", "watch", "", "services", "", ""), audit.None},
		{on("system:kube-proxy", "list", "", "secrets", "", ""), audit.Metadata},
		{on("x", "get", "", "configmaps", "kube-system", "a"), audit.Request},
		{on("x", "get", "", "configmaps", "default", "a"), audit.Metadata},
		{on("x", "get", "", "configmaps", "", ""), audit.Metadata},
		{on("x", "get", "", "pods", "default", "a"), audit.None},
		{on("x", "get", "", "pods/log", "default", "a"), audit.Metadata},
		{on("x", "update", "", "pods/status", "default", "a"), audit.Metadata},
		{on("x", "update", "apps", "deployments/scale", "default", "a"), audit.Metadata},
		{on("x", "update", "batch", "jobs/status", "default", "a"), audit.RequestResponse},
		{on("x", "update", "batch", "cronjobs", "default", "a"), audit.None},
		{on("x", "get", "policy", "poddisruptionbudgets", "default", "one"), audit.RequestResponse},
		{on("x", "get", "policy", "poddisruptionbudgets", "default", "two"), audit.None},
		{auth.Attributes{User: auth.User{Groups: []string{"system:authenticated"}}, Verb: "get", Path: "/apis/apps"}, audit.None},
	} {
		if got := p.Decide(c.what); got.Level != c.want {
			t.Errorf("%+v: %s, not %s", c.what, got.Level, c.want)
		}
	}
	d := p.Decide(on("x", "get", "", "secrets", "default", "a"))
	if !d.OmitManagedFields || d.Records(audit.RequestReceived) || d.Records(audit.ResponseStarted) || !d.Records(audit.ResponseComplete) {
		t.Errorf("%+v", d)
	}
	if p.Decide(on("x", "get", "", "configmaps", "kube-system", "a")).OmitManagedFields {
		t.Error("a rule's word about managed fields counts more")
	}
	if got := audit.Default().Decide(on("x", "create", "", "secrets", "default", "")).Level; got != audit.Metadata {
		t.Errorf("by default a Secret is recorded at %s", got)
	}
}

func TestParseRefuses(t *testing.T) {
	head := "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n"
	for text, want := range map[string]string{
		"kind: Policy\napiVersion: audit.k8s.io/v1beta1":                 "expected kind Policy with apiVersion audit.k8s.io/v1",
		head + "- level: All":                                            `rules[0].level: Unsupported value: "All"`,
		head + "- levl: None":                                            "unknown field",
		head + "- {level: None, nonResourceURLs: [api]}":                 "must begin with a '/'",
		head + "- {level: None, nonResourceURLs: ['/a*b']}":              "must be the final character",
		head + "- {level: None, nonResourceURLs: [/a], namespaces: [b]}": "cannot apply to both",
		head + "- {level: None, resources: [{resourceNames: [b]}]}":      "requires at least one resource",
		head + "- {level: None, omitStages: [Begin]}":                    `rules[0].omitStages[0]: Unsupported value: "Begin"`,
	} {
		if _, err := audit.Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func FuzzPolicy(f *testing.F) {
	f.Add([]byte(policy), "pods", "/api")
	f.Add([]byte("apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: None, resources: [{resources: ['/', '*/', '']}]}]"), "", "*")
	f.Fuzz(func(_ *testing.T, data []byte, resource, path string) {
		p, err := audit.Parse(data)
		if err != nil {
			return
		}
		p.Decide(on("x", "get", "", resource, "", ""))
		p.Decide(auth.Attributes{Path: path})
	})
}

func open(t *testing.T, f audit.File) *audit.Log {
	t.Helper()
	l, err := audit.Open(audit.Default(), f, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// Every event is in the files exactly once, whole, with concurrent writers and frequent rotation.
func TestLogIsComplete(t *testing.T) {
	dir := t.TempDir()
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	tick := func() time.Time {
		now = now.Add(time.Second)
		return now
	} // the log's goroutine alone calls it
	l := open(t, audit.File{Path: filepath.Join(dir, "logs", "audit.log"), MaxSize: 1, Now: tick})
	const (
		writers = 8
		each    = 60
	)
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := range each {
				l.Write(&audit.Event{Verb: fmt.Sprintf("%d-%d", w, i), UserAgent: strings.Repeat("x", 10<<10)})
			}
		})
	}
	wg.Wait()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if st := l.Stats(); st.Events != writers*each || st.Lost != 0 {
		t.Errorf("%+v", st)
	}
	files, err := filepath.Glob(filepath.Join(dir, "logs", "*"))
	if err != nil || len(files) != 5 {
		t.Errorf("files: %v, %v", files, err)
	}
	seen := map[string]int{}
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(name); err != nil || info.Mode().Perm() != 0o600 || info.Size() > 1<<20 {
			t.Errorf("%s: %v %v", name, info, err)
		}
		for line := range bytes.Lines(data) {
			var e audit.Event
			if err := json.Unmarshal(line, &e); err != nil || e.Kind != "Event" || e.APIVersion != "audit.k8s.io/v1" {
				t.Fatalf("%s: %v", line, err)
			}
			seen[e.Verb]++
		}
	}
	if len(seen) != writers*each {
		t.Errorf("%d events of %d are there", len(seen), writers*each)
	}
}

func TestOldFilesGo(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2030, 1, n, 0, 0, 0, 0, time.UTC) }
	for _, c := range []struct {
		backups, age int
		want         []string
	}{
		{0, 0, []string{"audit-2030-01-01T00-00-00.000.log", "audit-2030-01-02T00-00-00.000.log", "audit-2030-01-03T00-00-00.000.log", "audit.log", "other.log"}},
		{2, 0, []string{"audit-2030-01-02T00-00-00.000.log", "audit-2030-01-03T00-00-00.000.log", "audit.log", "other.log"}},
		{0, 1, []string{"audit-2030-01-02T00-00-00.000.log", "audit-2030-01-03T00-00-00.000.log", "audit.log", "other.log"}},
	} {
		dir := t.TempDir()
		for _, name := range []string{"audit-2030-01-01T00-00-00.000.log", "audit-2030-01-02T00-00-00.000.log", "other.log"} {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		l := open(t, audit.File{Path: filepath.Join(dir, "audit.log"), MaxSize: 1, MaxBackup: c.backups, MaxAge: c.age,
			Now: func() time.Time { return day(3) }})
		for range 2 {
			l.Write(&audit.Event{UserAgent: strings.Repeat("x", 600<<10)})
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range entries {
			got = append(got, e.Name())
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%d backups, %d days: %s", c.backups, c.age, diff)
		}
	}
}

func TestEventsAfterTheEndAreLost(t *testing.T) {
	l := open(t, audit.File{Path: filepath.Join(t.TempDir(), "a.log")})
	for range 2 {
		if err := l.Close(); err != nil && !strings.Contains(err.Error(), "closed") {
			t.Fatal(err)
		}
	}
	l.Write(&audit.Event{})
	if st := l.Stats(); st.Lost != 1 {
		t.Errorf("%+v", st)
	}
	if _, err := audit.Open(audit.Default(), audit.File{Path: t.TempDir()}, slog.New(slog.DiscardHandler)); err == nil {
		t.Error("a folder is no log")
	}
}
