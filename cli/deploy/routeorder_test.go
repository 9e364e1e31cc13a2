package deploy

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holt-project/holt/cli/apply"
)

func TestASiteTakesOverRequestsOnlyOnceItsNewBackendIsReady(t *testing.T) {
	for host, wantsToWait := range map[string]bool{"shop.test": true, "other.test": false} {
		s := serving(t, webAndWorker)
		api := "  api: {image: a, depends_on: [web], x-holt: {host: " + host + ", path: /api, port: 80}}\n"
		p := s.planOf(edited(webAndWorker, "volumes: {data", api+"volumes: {data"))
		stageOf := func(isIt func(*step) bool) int {
			return slices.IndexFunc(p.plan.stages, func(stage []*step) bool { return slices.ContainsFunc(stage, isIt) })
		}
		site := stageOf(func(s *step) bool { return is(s.object, apply.Ingress) && s.action != leavesAlone })
		backend := stageOf(func(s *step) bool { return apply.Name(s.object) == "deployment/api" })
		if waits := site > backend; waits != wantsToWait {
			t.Errorf("the site for %s is in the stage %d, and its backend in %d", host, site, backend)
		}
	}
}

func TestWhatElseWaitsForANewBackend(t *testing.T) {
	const (
		app     = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: %[1]s}, spec: {template: {metadata: {labels: {app: %[1]s}}, spec: {containers: [{name: c}]}}}}"
		service = "{apiVersion: v1, kind: Service, metadata: {name: %s}, spec: {selector: {app: %s}}}"
		job     = "{apiVersion: batch/v1, kind: Job, metadata: {name: migrate}, spec: {template: {spec: {containers: [{name: c}]}}}}"
		site    = `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: %s}, spec: {rules: [{host: shop.test,
  http: {paths: [{path: %s, backend: {service: {name: %s}}}]}}]}}`
	)
	f := fmt.Sprintf
	web := []string{f(app, "web"), f(service, "web", "web")}
	api := []string{f(app, "api"), f(service, "api", "api")}
	for name, c := range map[string]struct {
		failed, next []string
		want         string
	}{
		"a Service that follows a renamed Deployment": {nil, []string{f(app, "www"), f(service, "web", "www"), f(site, "a", "/api", "web")}, "[service/web]"},
		"not a Service that a Job may need":           {nil, []string{f(app, "www"), f(service, "web", "www"), job}, "[deployment/www service/web job/migrate]"},
		"the site that gives the path up":             {nil, slices.Concat(web, api, []string{f(site, "a", "/", "web"), f(site, "b", "/api", "api")}), "[ingress/b ingress/a]"},
		"a site whose backend has failed before":      {slices.Concat(web, api), slices.Concat(web, api, []string{f(site, "a", "/api", "api")}), "[ingress/a]"},
	} {
		s := newShop(t)
		s.deploy(s.manifests(append(slices.Clone(web), f(site, "a", "/api", "web"))...))
		if c.failed != nil {
			s.fail(s.manifests(c.failed...))
		}
		s.addPod("web", "phase: Running")
		stages := slices.DeleteFunc(s.plan(s.manifests(c.next...)).plan.stages, func(stage []*step) bool { return len(stage) == 0 })
		var last []string
		for _, u := range objectsOf(stages[len(stages)-1]) {
			last = append(last, apply.Name(u))
		}
		expect(t, fmt.Sprint(name, ": ", last), c.want)
	}
}

func TestAServiceIsNotPrunedWhileASiteLeadsToIt(t *testing.T) {
	const site = "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: a}, spec: {defaultBackend: {service: {name: web}}}}"
	s := newShop(t)
	s.deploy(s.manifests(site, "{apiVersion: v1, kind: Service, metadata: {name: web}}"))
	v := s.manifests(site)
	_, err := s.tryPlan(v)
	expect(t, err, "ingress/a leads to service/web")
	v.isUnguarded = true
	expect(t, printed(&s.plan(v).plan, false), "prune Service shop/web")
}

func TestWhichWorkloadsStartBeforeATrial(t *testing.T) {
	s := serving(t, webAndWorker)
	added := "  api: {image: a}\n  task: {image: a, deploy: {mode: replicated-job}}\n  spare: {image: a, scale: 0}\nvolumes: {data"
	p := s.planOf(edited(webAndWorker, "app:1", "app:2", "volumes: {data", added))
	var names []string
	for _, u := range p.startingBackends(p.steps()) {
		names = append(names, apply.Name(u))
	}
	expect(t, names, "[deployment/api]")
}
