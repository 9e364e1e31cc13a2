package deploy

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

// connect returns the shop as a project in a cluster that echoes each patch, and stores nothing. Its sites give Holt's own requests
// the outcome that site points to. Beside them is another project's site, which does the same.
func (s *shop) connect(out io.Writer, site *nodestats.Outcome) *Deployed {
	mux := http.NewServeMux()
	for path, resources := range map[string][]metav1.APIResource{
		"/api/v1":       {{Name: "configmaps", Kind: "ConfigMap", Namespaced: true}},
		"/apis/apps/v1": {{Name: "deployments", Kind: "Deployment", Namespaced: true}, {Name: "replicasets", Kind: "ReplicaSet", Namespaced: true}},
	} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			testkit.Must(s.t, json.NewEncoder(w).Encode(metav1.APIResourceList{APIResources: resources}))
		})
	}
	mux.HandleFunc("GET /", http.NotFound)
	mux.HandleFunc("PATCH /", func(w http.ResponseWriter, r *http.Request) {
		patched := newObject(apply.Deployment, "shop", "patched")
		testkit.Must(s.t, json.NewDecoder(r.Body).Decode(&patched.Object))
		patched.SetUID("patched")
		testkit.Must(s.t, json.NewEncoder(w).Encode(patched))
	})
	mux.HandleFunc("GET "+holtapi.PathSiteCheck, func(w http.ResponseWriter, r *http.Request) {
		requests, err := strconv.Atoi(r.FormValue("requests"))
		testkit.Must(s.t, err)
		check := holtapi.SiteCheck{UnusedPods: s.unusedPods}
		for name, host := range map[string]string{s.state().ofKind(apply.Ingress)[0].GetName(): "shop.test", "foreign": "foreign.test"} {
			path := sampled(always(*site), nil, requests, 0)
			path.Target = nodestats.Target{Kind: "Ingress", Namespace: "shop", Name: name, Host: host, Path: "/"}
			check.Paths = append(check.Paths, path)
		}
		testkit.Must(s.t, json.NewEncoder(w).Encode(check))
	})
	server := httptest.NewServer(mux)
	s.t.Cleanup(server.Close)
	api, err := client.New([]string{server.URL}, &tls.Config{}, "test")
	testkit.Must(s.t, err)
	d := newDeployed(s.name, newReader(api), Options{API: api, Out: out})
	d.project = s.project
	for _, u := range s.objects {
		d.view.Add(u)
	}
	return d
}

func TestARepairThatDoesNotWorkIsRejectedToo(t *testing.T) {
	s := serving(t, webAndWorker)
	var site nodestats.Outcome
	d := s.connect(io.Discard, &site)
	check := func(image string, outcome nodestats.Outcome, services ...string) string {
		p := s.fail(s.compose(edited(webAndWorker, "app:1", image), services...))
		scope := p.siteScope()
		testkit.Must(t, runSteps(t.Context(), d.startBaseline(t.Context(), p, scope)))
		site = outcome
		return fmt.Sprint(d.checkSites(t.Context(), p, scope))
	}
	expect(t, check("app:2", "500"), "shop.test/ served 0 of 8 requests", "! foreign.test")
	expect(t, check("app:3", "500"), "against 12 of 12 before")
	expect(t, check("app:4", ""), "<nil>")

	// A deploy of fewer services has a baseline of its own, which does not replace the saved one.
	expect(t, check("app:5", "500", "worker"), "against 12 of 12 before")
	expect(t, check("app:6", "500", "worker"), "<nil>")
	expect(t, s.history.Baseline.Services, "[*]")

	// A deploy that has succeeded, but whose rollouts are held back, saves no release.
	testkit.Must(t, d.saveRelease(t.Context(), s.planOf(webAndWorker), false))
	expect(t, s.history.Baseline == nil, "true")
}

func TestAPathWithOnlyVisitorsMayLeadToAnExemptService(t *testing.T) {
	s := serving(t, webAndWorker)
	next := edited(webAndWorker, "app:1", "app:2")
	visited := sampled(nil, always(""), 0, 0)
	visited.Target = nodestats.Target{Kind: "Ingress", Namespace: "shop", Name: s.state().ofKind(apply.Ingress)[0].GetName()}
	expect(t, s.planOf(next).siteScope().has(visited), "true")
	expect(t, s.planOf(withUpdateConfig(next, "web", "failure_action: continue")).siteScope().has(visited), "false")
}

func TestOnlyNewPodsWithoutAProbeGetTheWholePatience(t *testing.T) {
	s := serving(t, webAndWorker)
	for files, want := range map[string]string{
		edited(webAndWorker, "MODE: old", "MODE: new"): "false",
		edited(webAndWorker, "app:1", "app:2"):         "true",
	} {
		expect(t, slices.ContainsFunc(s.planOf(files).steps(), (*step).startsUnprobedPods), want)
	}
}

func TestASlowSiteIsChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		await := measureAhead(func() ([]holtapi.CheckedPath, error) {
			time.Sleep(nodestats.MaxCheckTime + time.Second)
			return make([]holtapi.CheckedPath, 1), nil
		})
		if paths, err := await(); len(paths) != 1 {
			t.Errorf("the slow site has no baseline: %v", err)
		}
	})
}

func TestAPathWithoutABaselineIsMentioned(t *testing.T) {
	s := serving(t, webAndWorker)
	site := nodestats.Timeout
	var out strings.Builder
	d := s.connect(&out, &site)
	p := s.fail(s.compose(edited(webAndWorker, "app:1", "app:2")))
	testkit.Must(t, runSteps(t.Context(), d.startBaseline(t.Context(), p, p.siteScope())))
	expect(t, &out, "shop.test/ will not be checked")
}

func TestTheCheckNamesTheChangedServices(t *testing.T) {
	s := serving(t, webAndWorker)
	var site nodestats.Outcome
	var out strings.Builder
	d := s.connect(&out, &site)
	p := s.fail(s.compose(edited(webAndWorker, "app:1", "app:2")))
	scope := p.siteScope()
	testkit.Must(t, runSteps(t.Context(), d.startBaseline(t.Context(), p, scope)))
	site = "502"
	expect(t, d.checkSites(t.Context(), p, scope), "holt project logs web worker --name shop")
	expect(t, &out, "pods of worker may", "expose")

	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	expect(t, errors.Is(d.checkSites(interrupted, p, scope), errUnchecked), "true")
}

// writerFunc calls a function for each write.
type writerFunc func()

func (f writerFunc) Write(text []byte) (int, error) {
	f()
	return len(text), nil
}

func TestTheBaselineIsNotThatOfARejectedReleaseThatIsStopping(t *testing.T) {
	s := serving(t, webAndWorker)
	s.addPod("worker", "phase: Running")
	s.objects[key{apply.Pod, "shop", "worker-1"}].SetDeletionTimestamp(new(metav1.Now()))
	site := nodestats.NotFound
	recoverOnceWaiting := writerFunc(func() { site = "" })
	d := s.connect(recoverOnceWaiting, &site)
	p := s.fail(s.compose(edited(webAndWorker, "MODE: old", "MODE: new")))
	testkit.Must(t, runSteps(t.Context(), d.startBaseline(t.Context(), p, p.siteScope())))
	expect(t, p.ownBaseline != nil, "true")
}

func TestTheBaselineWaitsForAServiceThatItHasWoken(t *testing.T) {
	for phase, wantsBaseline := range map[string]bool{"Waking": true, "Awake": true, "Asleep": false} {
		s := serving(t, webAndWorker)
		s.setStatus(s.deployment("worker"), "{conditions: [{type: holt.dev/Asleep, reason: Asleep}]}")
		p := s.fail(s.compose(edited(webAndWorker, "MODE: old", "MODE: new")))
		woken := s.deployment("worker").DeepCopy()
		s.objects[keyOf(woken)] = woken
		s.setStatus(woken, "{conditions: [{type: holt.dev/Asleep, reason: "+phase+"}]}")
		site := nodestats.Timeout
		d := s.connect(writerFunc(func() { site = "" }), &site)
		d.Patience = time.Minute
		testkit.Must(t, runSteps(t.Context(), d.startBaseline(t.Context(), p, p.siteScope())))
		if hasBaseline := p.ownBaseline != nil; hasBaseline != wantsBaseline {
			t.Errorf("the worker is %s, and there is a baseline: %t", phase, hasBaseline)
		}
	}
}

func TestWhichPathsNeedAResult(t *testing.T) {
	s := serving(t, webAndWorker)
	scope := s.planOf(edited(webAndWorker, "app:1", "app:2")).siteScope()
	target := nodestats.Target{Kind: "Ingress", Namespace: "shop", Name: scope.sites[0].GetName(), Host: "shop.test", Path: "/"}
	expect(t, scope.requests(target, s.state()), "true")
	removed := target
	removed.Path = "/old"
	expect(t, scope.requests(removed, s.state()), "false")
	removed = target
	removed.Host = "old.test"
	expect(t, scope.requests(removed, s.state()), "false")
	scope.services = nil
	expect(t, scope.requests(target, s.state()), "false")
}

func TestOnlyOldPodsBehindAProxyDelayTheCheck(t *testing.T) {
	s := serving(t, webAndWorker)
	p := s.planOf(edited(webAndWorker, "app:1", "app:2"))
	for _, service := range []string{"web", "worker", "db"} {
		s.addPod(service, "phase: Running")
		s.objects[key{apply.Pod, "shop", service + "-1"}].SetDeletionTimestamp(new(metav1.Now()))
	}
	d := s.connect(io.Discard, new(nodestats.Outcome))
	expect(t, d.stoppingInUse(t.Context(), p.siteScope(), p.changedServices()), "[worker]")
	s.unusedPods = []string{"worker-1"}
	expect(t, d.stoppingInUse(t.Context(), p.siteScope(), p.changedServices()), "[]")
}
