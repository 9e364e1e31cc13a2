package changes_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/monitoring/history/changes"
)

const admin = "admin"

// server is a History over a real store and real files.
type server struct {
	*ct.Cluster
	t       *testing.T
	cfg     changes.Config
	history *changes.History
	stop    func()
	cutOff  atomic.Bool
	servers atomic.Pointer[map[string]bool]
	log     bytes.Buffer
}

// withServer runs a test in virtual time.
func withServer(t *testing.T, test func(*testing.T, *server)) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.start()
		defer func() { s.stop() }()
		test(t, s)
	})
}

func newServer(t *testing.T) *server {
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	s := &server{Cluster: ct.New(t), t: t}
	s.cfg = changes.Config{Dir: filepath.Join(t.TempDir(), "changes"), ClusterID: "one", Keys: encryption.NewHolder(ring),
		Kinds: s.Kinds, Store: s.Store, Cluster: s, Authz: s, Log: slog.New(slog.NewTextHandler(&s.log, nil))}
	s.servers.Store(&map[string]bool{})
	s.cfg.Servers = func() map[string]bool { return *s.servers.Load() }
	return s
}

func (s *server) launch() {
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	s.history = changes.New(s.cfg)
	wg.Go(func() { s.history.Run(ctx) })
	s.stop = func() {
		cancel()
		wg.Wait()
	}
}

func (s *server) start() {
	s.launch()
	synctest.Wait()
}

func (s *server) restart() {
	s.stop()
	s.start()
}

func (s *server) pass(d time.Duration) {
	sleep.For(s.t.Context(), d)
	synctest.Wait()
}

func (s *server) Linearize(context.Context) error {
	if s.cutOff.Load() {
		return errors.New("no leader")
	}
	return nil
}

func (s *server) Leader() (name, address string, self bool) {
	if s.cutOff.Load() {
		return "", "", false
	}
	return "s1", "", true
}

// Authorize reads the rights from the user's name, as in "list/pods/default/ get/secrets/default/a".
func (s *server) Authorize(_ context.Context, a auth.Attributes) (bool, string) {
	return a.User.Name == admin || slices.Contains(strings.Fields(a.User.Name), a.Verb+"/"+a.Resource+"/"+a.Namespace+"/"+a.Name), ""
}

func (s *server) ask(user, query string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.history.Serve(w, httptest.NewRequest(http.MethodGet, holtapi.PathChanges+"?"+query, nil), auth.User{Name: user})
	return w
}

func (s *server) page(user, query string) (p holtapi.HistoryPage) {
	s.t.Helper()
	s.pass(time.Second)
	w := s.ask(user, query)
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || w.Code != http.StatusOK {
		s.t.Fatalf("%s: %v: %s", query, err, w.Body)
	}
	return p
}

// expect compares the changes, oldest first, and then the gaps.
func (s *server) expect(user, query string, want ...string) holtapi.HistoryPage {
	s.t.Helper()
	var got []string
	p := s.page(user, query)
	for _, c := range slices.Backward(p.Changes) {
		got = append(got, strings.TrimSpace(fmt.Sprintf("%s %s %s: %s", c.Severity, c.Type, c.Name, c.Summary)))
	}
	for _, g := range p.Gaps {
		got = append(got, "gap: "+g.Reason)
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("%s asks %q:\n got %q\nwant %q", user, query, got, want)
	}
	return p
}

func (s *server) files() map[string]string {
	all := map[string]string{}
	paths, _ := filepath.Glob(s.cfg.Dir + "/*")
	for _, path := range paths {
		data, err := os.ReadFile(path)
		testkit.Must(s.t, err)
		all[path] = string(data)
	}
	return all
}

// meta is the metadata of an object that a user has just written.
func meta(namespace, name string) metav1.ObjectMeta {
	now := metav1.Now()
	return metav1.ObjectMeta{Namespace: namespace, Name: name, CreationTimestamp: now, ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "ann",
		Operation: "Update", APIVersion: "v1", Time: &now, FieldsType: "FieldsV1", FieldsV1: metav1.NewFieldsV1("{}")}}}
}

func note(namespace, name, text string) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: meta(namespace, name), Data: map[string]string{"text": text}}
}

func namespace(name string) *corev1.Namespace {
	return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}
}

func event(namespace, pod, message string) *corev1.Event {
	return &corev1.Event{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "e"}, Reason: "Seen", Message: message, LastTimestamp: metav1.Now(),
		InvolvedObject: corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: namespace, Name: pod}}
}

func shop() *appsv1.Deployment {
	labels := map[string]string{"app": "shop"}
	return &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "shop"},
		Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "example.org/shop:1")}}
}
