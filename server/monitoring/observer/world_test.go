package observer_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/console/consoletest"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/observed"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/monitoring/observer"
)

// world is a cluster with a running observer, in which the app shop has been healthy for a while. It also plays the agent.
type world struct {
	*consoletest.Cluster
	t   *testing.T
	cfg diagnosis.Config

	mu sync.Mutex
	// perSample is the traffic that each sample reports.
	perSample []nodestats.Traffic
	summary   nodestats.Summary
	asked     time.Time
	// logLine, unless empty, is the log of every container.
	logLine string
}

func withShop(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{Cluster: consoletest.New(t), t: t, asked: time.Now()}
		w.AddGatewayAPI()
		w.cfg = diagnosis.Config{Observed: observed.New(), Kinds: w.Kinds, Logs: w}
		w.Add("secrets", "default/db", `data: {password: b2xk}`)
		w.AddApp("default/shop", 2)
		w.editShop(func(spec *corev1.PodSpec) {
			ref := &corev1.SecretKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: "db"}, Key: "password"}
			spec.Containers[0].Env = []corev1.EnvVar{{Name: "PASSWORD", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: ref}}}
		})
		log := slog.New(slog.DiscardHandler)
		o := observer.Observer{Record: w.cfg.Observed, Store: w.Store, Kinds: w.Kinds, Collector: collector.New(t.Context(), w, w.Store.View, log),
			Listeners: w.Sites.Gateways.Reader.Listeners, Log: log}
		go o.Run(t.Context())
		w.elapse(5 * time.Minute)
		w.wantProblems()
		test(w)
	})
}

// elapse lets the controllers and the agent work, and then lets time pass.
func (w *world) elapse(d time.Duration) {
	w.Run()
	<-time.After(d)
	synctest.Wait()
}

func (w *world) Agent(*corev1.Node) (*url.URL, http.RoundTripper, error) {
	return &url.URL{Scheme: "https", Host: "agent"}, w, nil
}

func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var answer any = w.summary
	if r.URL.Path == nodestats.SamplePath {
		answer = nodestats.Sample{Window: time.Since(w.asked), Traffic: w.perSample}
		w.asked = time.Now()
	}
	response := httptest.NewRecorder()
	err := json.NewEncoder(response).Encode(answer)
	return response.Result(), err
}

func (w *world) Last(_ context.Context, _, _, container string, previous bool, _ int) ([]string, error) {
	if w.logLine != "" {
		return []string{w.logLine}, nil
	}
	return []string{fmt.Sprintf("\x1b[31mlast words\x1b[0m of %s, previous: %t\x1b[2J", container, previous)}, nil
}

func (w *world) LastOfApp(_ context.Context, app fsm.Key, _ int) (pod, container string, lines []string, err error) {
	return app.Name + "-gone", "main", []string{"last words of a deleted pod"}, nil
}

var (
	shopSite    = nodestats.Target{Kind: "Ingress", Namespace: "default", Name: "shop", Host: "shop.test", Path: "/"}
	shopService = nodestats.Target{Kind: nodestats.KindService, Namespace: "default", Name: "shop"}
)

func (w *world) setTraffic(target nodestats.Target, total, failed uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.perSample = []nodestats.Traffic{{Target: target, Total: total, Failed: failed}}
}

func (w *world) editShop(change func(*corev1.PodSpec)) {
	controllertest.Edit(w.Cluster.Cluster, "shop", func(d *appsv1.Deployment) { change(&d.Spec.Template.Spec) })
}

func (w *world) pods() []*corev1.Pod {
	return slices.DeleteFunc(controllertest.List[*corev1.Pod](w.Cluster.Cluster), func(p *corev1.Pod) bool {
		return p.Status.Phase != corev1.PodRunning
	})
}

// as attributes the writes of a step to a user.
func (w *world) as(user string, step func()) {
	w.Refuse = func(ops []fsm.Op) error {
		for i := range ops {
			ops[i].User = user
		}
		return nil
	}
	step()
	w.Refuse = nil
}

func (w *world) input() overview.Input {
	return overview.Input{Server: "s1", Leader: "s1", View: w.Store.View(), Now: time.Now(), Diagnoses: w.cfg, WithLogs: true}
}

func (w *world) report() *holtapi.Overview { return &overview.Build(w.t.Context(), w.input()).Overview }

// wantProblems matches each problem of holt status against a pattern.
func (w *world) wantProblems(patterns ...string) {
	w.t.Helper()
	w.match(w.report(), patterns...)
}

func (w *world) match(r *holtapi.Overview, patterns ...string) {
	w.t.Helper()
	var got []string
	for _, p := range r.Problems {
		text := fmt.Sprintf("%s %s %s: %s | %s", p.Severity, p.Level, p.Object, p.Reason, p.Next)
		for _, c := range p.Changes {
			text += fmt.Sprintf(" | %s %s by %q, rollout: %t", c.Object, c.Summary, c.User, c.Rollout)
		}
		text += " " + strings.TrimSpace(display.LogLines(p.Log, "", holtapi.MaxLogLines))
		if p.CausedBy != "" {
			text += " <- " + p.CausedBy
		}
		if p.Advisory {
			text += " (advisory)"
		}
		got = append(got, strings.TrimSpace(text))
	}
	if !slices.EqualFunc(got, patterns, func(text, pattern string) bool { return regexp.MustCompile(pattern).MatchString(text) }) {
		w.t.Errorf("the problems are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(patterns, "\n"))
	}
}

// why returns what holt why prints for an object in the namespace default. may is nil for an administrator.
func (w *world) why(resource, name string, may rights.May) string {
	w.t.Helper()
	o, exists := w.Store.View().Get(fsm.Key{Resource: resource, Namespace: "default", Name: name})
	if !exists {
		w.t.Fatalf("%s %s does not exist", resource, name)
	}
	x := diagnosis.Examiner{Config: w.cfg, View: w.Store.View(), Now: time.Now(), May: may}
	d := x.Examine(w.t.Context(), o)
	return display.Diagnosis(&d)
}

// tenant returns the rights of a user who may read the resources.
func (w *world) tenant(resources ...string) rights.May {
	w.Grant(resources...)
	return rights.Of(w.t.Context(), w.Authz, consoletest.Tenant)
}

func (w *world) wantText(text string, want bool, pattern string) {
	w.t.Helper()
	matched, err := regexp.MatchString(pattern, text)
	testkit.Must(w.t, err)
	if matched != want {
		w.t.Errorf("a match of %s is %t, want %t:\n%s", pattern, matched, want, text)
	}
}
