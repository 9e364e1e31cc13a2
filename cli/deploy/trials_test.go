package deploy

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
)

const webAndWorker = `
services:
  db: {image: "db:1", restart: always, volumes: ["data:/data"]}
  web: {image: "app:1", restart: always, depends_on: [db], environment: {MODE: old}, x-holt: {host: shop.test, port: 8080}}
  worker: {image: "app:1", restart: always, depends_on: [db]}
volumes: {data: {}}`

// serving returns a shop that runs the files.
func serving(t *testing.T, files string) *shop {
	s := newShop(t)
	s.deploy(s.compose(files))
	s.startAll()
	return s
}

func (s *shop) startAll() {
	for _, u := range s.state().ofKind(apply.Deployment) {
		s.setStatus(u, "{replicas: 1, updatedReplicas: 1, availableReplicas: 1}")
	}
}

func (s *shop) guardOf(service string) string {
	return service + "=" + s.deployment(service).GetAnnotations()[guard.Annotation] + ";"
}

func withUpdateConfig(files, service, config string) string {
	return edited(files, "  "+service+": {", "  "+service+": {deploy: {update_config: {"+config+"}}, ")
}

func TestOnlyARollingDeploymentGetsTheDefaultGuard(t *testing.T) {
	s := serving(t, webAndWorker)
	expect(t, s.guardOf("web")+s.guardOf("worker")+s.guardOf("db"), "web=auto;worker=auto;db=;")
	for config, want := range map[string]string{
		"failure_action: continue": "false",
		"failure_action: rollback": "true",
		"failure_action: pause":    "auto",
		"monitor: 90s":             "1m30s",
		"order: stop-first":        "",
	} {
		expect(t, serving(t, withUpdateConfig(webAndWorker, "web", config)).guardOf("web"), "web="+want+";")
	}

	const manifest = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s}, spec: {%s}}"
	s = newShop(t)
	s.deploy(s.manifests(fmt.Sprintf(manifest, "plain", ""), fmt.Sprintf(manifest, `no-trial, annotations: {holt.dev/guard: "false"}`, ""),
		fmt.Sprintf(manifest, "tight", "strategy: {rollingUpdate: {maxSurge: 0}}")))
	expect(t, s.guardOf("plain")+s.guardOf("no-trial")+s.guardOf("tight"), "plain=auto;no-trial=false;tight=;")
}

func TestAnUpgradeOfTheClusterChangesNoService(t *testing.T) {
	s := newShop(t)
	s.isOld = true
	s.deploy(s.compose(webAndWorker))
	expect(t, s.guardOf("web"), "web=;")
	s.isOld = false
	expect(t, s.deploy(s.compose(webAndWorker)), "No service changes")
	changed := edited(webAndWorker, "MODE: old", "MODE: new")
	expect(t, s.deploy(s.compose(changed)), "shop: | change web: variables |", "! worker")
	expect(t, s.guardOf("web"), "web=auto;")
	expect(t, s.deploy(s.compose(changed)), "No service changes")
	expect(t, fmt.Sprint(len(s.history.Releases), s.history.Releases[0].Changes), "2 [change web: variables]")
}

func TestThePlanSaysIfTheServersCannotGuardARelease(t *testing.T) {
	s := serving(t, webAndWorker)
	expect(t, s.deploy(s.compose(edited(webAndWorker, "app:1", "app:2"))), "! not guarded")
	s.isOld = true
	expect(t, s.deploy(s.compose(edited(webAndWorker, "app:1", "app:3"))), "this release is not guarded")
}

func TestAGuardThatWasSetByHandStays(t *testing.T) {
	s := serving(t, webAndWorker)
	web := s.deployment("web")
	s.patch(patch{web, annotationPatch(map[string]any{guard.Annotation: "5m"})})
	owned := metav1.NewFieldsV1(`{"f:metadata":{"f:annotations":{"f:holt.dev/guard":{}}}}`)
	s.deployment("web").SetManagedFields(append(web.GetManagedFields(), metav1.ManagedFieldsEntry{Manager: "kubectl-annotate", FieldsV1: owned}))
	s.deploy(s.compose(edited(webAndWorker, "app:1", "app:2")))
	expect(t, s.guardOf("web"), "web=5m;")
}

func TestTheServicesWithPortsAreTriedFirst(t *testing.T) {
	const together = "deployment/web deployment/worker"
	expect(t, order(&newShop(t).planOf(webAndWorker).plan, creates), together)
	next := edited(webAndWorker, "app:1", "app:2")
	expect(t, order(&serving(t, webAndWorker).planOf(next).plan, changes), "deployment/web, deployment/worker")
	exposed := edited(next, "x-holt: {host: shop.test, port: 8080}", "expose: [8080]")
	expect(t, order(&serving(t, webAndWorker).planOf(exposed).plan, changes), "deployment/web, deployment/worker")
	expect(t, order(&serving(t, webAndWorker).planOf(withUpdateConfig(next, "web", "failure_action: continue")).plan, changes), together)

	s := serving(t, webAndWorker)
	s.setStatus(s.deployment("worker"), "{replicas: 1}")
	expect(t, order(&s.planOf(next).plan, changes), together)

	s = serving(t, webAndWorker)
	s.setStatus(s.deployment("web"), "{replicas: 1}")
	expect(t, order(&s.planOf(next).plan, changes), together)

	// The deploy was interrupted during the trial.
	s = serving(t, webAndWorker)
	s.fail(s.compose(next, "web"))
	s.setStatus(s.deployment("web"), "{availableReplicas: 1, conditions: [{type: "+string(guard.Condition)+", status: Unknown}]}")
	hasBoth := func(stage []*step) bool {
		isWeb := func(s *step) bool { return apply.Name(s.object) == "deployment/web" }
		return slices.ContainsFunc(stage, isWeb) && len(objectsOf(stage, changes)) > 0
	}
	expect(t, slices.ContainsFunc(s.planOf(next).plan.stages, hasBoth), "false")

	s = serving(t, webAndWorker)
	unguarded := s.compose(next)
	unguarded.isUnguarded = true
	expect(t, order(&s.plan(unguarded).plan, changes), together)
}

func TestAWorkerWaitsForTheTrialsOfLaterStages(t *testing.T) {
	const files = `
services:
  db: {image: "db:1", restart: always}
  queue: {image: "app:1", restart: always}
  worker: {image: "app:1", restart: always, depends_on: [db]}
  migrate: {image: tool, depends_on: [db], deploy: {mode: replicated-job}}
  app: {image: "app:1", restart: always, expose: [8000], depends_on: [migrate, queue]}
  nginx: {image: "nginx:1", restart: always, depends_on: [app], x-holt: {host: shop.test, port: 80}}`
	next := edited(files, "app:1", "app:2")
	changed := func(s *shop, files string) string {
		return strings.ReplaceAll(order(&s.planOf(files).plan, changes), "deployment/", "")
	}
	s := serving(t, files)
	expect(t, changed(s, next), "queue, app, worker")
	expect(t, changed(s, edited(next, "nginx:1", "nginx:2")), "queue, app, nginx, worker")
	expect(t, changed(s, edited(next, "nginx:1", "nginx:2", "expose: [8000], ", "")), "queue, app, nginx, worker")
	expect(t, changed(s, edited(next, "[migrate, queue]", "[migrate, queue, worker]")), "queue, worker, app")
	expect(t, changed(s, withUpdateConfig(next, "app", "failure_action: continue")), "queue, worker, app")
	s.setStatus(s.deployment("worker"), "{replicas: 1}")
	expect(t, changed(s, next), "queue, worker, app")
}

func TestThePlanWarnsIfAServiceLeavesTheOldPodsBehind(t *testing.T) {
	plan := func(oldPort, oldTarget, newPort, newTarget string) string {
		const service = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80, targetPort: %s}]}}"
		const app = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {metadata: {labels: {app: web}},
  spec: {containers: [{name: c, image: %q, ports: [%s]}]}}}}`
		s := newShop(t)
		s.deploy(s.manifests(fmt.Sprintf(service, oldTarget), fmt.Sprintf(app, "app:1", oldPort)))
		s.startAll()
		return printed(&s.plan(s.manifests(fmt.Sprintf(service, newTarget), fmt.Sprintf(app, "app:2", newPort))).plan, false)
	}
	const plain = "{containerPort: 8000}"
	const moved = "{containerPort: 9000}"
	const named = "{name: http, containerPort: 8000}"
	const namedAndMoved = "{name: http, containerPort: 9000}"
	expect(t, plan(plain, "8000", moved, "9000"), "Warning: service/web", "from 8000 to 9000", "old pods of deployment/web", "named port")
	expect(t, plan("", "8000", "", "9000"), "from 8000 to 9000")
	expect(t, plan(plain, "null", moved, "9000"), "from 80 to 9000")
	expect(t, plan(plain, "8000", namedAndMoved, "http"), "from 8000 to http")
	expect(t, plan(named, "8000", namedAndMoved, "http"), "! Warning")
	expect(t, plan(named, "http", namedAndMoved, "http"), "! Warning")
	expect(t, plan(plain, "1234", plain, "8000"), "! Warning")
	expect(t, plan("", "80", "", "null"), "! Warning")
}

func TestAnEarlierTrialIsNotReportedAgain(t *testing.T) {
	s := serving(t, webAndWorker)
	setRevision := func(name string, number int, state guard.State) {
		revision := parse(t, fmt.Sprintf(`{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: %[1]s, uid: %[1]s, namespace: shop,
  ownerReferences: [{uid: %[2]q, controller: true}], annotations: {deployment.kubernetes.io/revision: "%[3]d", %[4]s: %[5]q, %[6]s: it has served}}}`,
			name, s.deployment("web").GetUID(), number, guard.StateAnnotation, state, guard.EvidenceAnnotation))
		s.objects[keyOf(revision)] = revision
	}
	evidence := func(name string, states ...guard.State) (last string) {
		d := s.connect(io.Discard, nil)
		d.Diagnose = func(context.Context, *client.Client, string, string, string) (holtapi.Diagnosis, error) {
			return holtapi.Diagnosis{}, nil
		}
		p := s.planOf(edited(webAndWorker, "MODE: old", "MODE: new"))
		e := d.newExecutor(&p.plan, "")
		web := p.steps()[slices.IndexFunc(p.steps(), func(s *step) bool { return s.replacesPods })]
		for _, state := range states {
			s.uids++
			setRevision(name, 100+s.uids, state)
			last = e.observe(t.Context(), web, s.state().workload(s.deployment("web"))).evidence
		}
		return last
	}
	setRevision("first", 1, guard.Passed)
	expect(t, evidence("second", guard.Passed), "its trial: it has served")
	expect(t, evidence("first", guard.Passed), "no new trial", "! it has served")
	expect(t, evidence("second", guard.Trying, guard.Passed), "its trial: it has served")
}

func (s *shop) planOf(files string) *planner { return s.plan(s.compose(files)) }

func TestWhichDeploysCheckTheSites(t *testing.T) {
	scope := func(s *shop, files string) string {
		scope := s.planOf(files).siteScope()
		var services []string
		for _, u := range scope.services {
			services = append(services, u.GetName())
		}
		return fmt.Sprintf("%d sites, %v", len(scope.sites), services)
	}
	next := edited(webAndWorker, "MODE: old", "MODE: new")
	s := serving(t, webAndWorker)
	expect(t, scope(s, next), "1 sites", "web-site")
	expect(t, scope(s, edited(next, "  web: {", `  web: {deploy: {labels: {holt.dev/guard-requests: "false"}}, `)), "1 sites", "! web-site")
	expect(t, scope(newShop(t), next), "0 sites")
	for _, files := range []string{
		webAndWorker,
		withUpdateConfig(next, "web", "failure_action: continue"),
		edited(next, "  web: {", "  web: {scale: 0, "),
		edited(next, ", x-holt: {host: shop.test, port: 8080}", ""),
	} {
		expect(t, scope(s, files), "0 sites")
	}

	unguarded := s.compose(next)
	unguarded.isUnguarded = true
	expect(t, s.plan(unguarded).siteScope().sites, "[]")

	s.isOld = true
	expect(t, scope(s, edited(next, "app:1", "app:3")), "0 sites")
}

func TestTheBaselineOutlivesADeployThatWasNotTakenBack(t *testing.T) {
	broken := edited(webAndWorker, "MODE: old", "MODE: broken")
	stillBroken := edited(broken, "app:1", "app:2")
	after := func(services ...string) *shop {
		s := serving(t, webAndWorker)
		failed := s.fail(s.compose(broken, services...))
		s.history.Baseline = &baseline{Services: failed.selection.names()}
		return s
	}
	isJudgedByIt := func(s *shop, v *version) bool {
		p := s.fail(v)
		return len(p.siteScope().sites) > 0 && s.history.baselineFor(p.selection) != nil
	}
	for _, files := range []string{broken, stillBroken, withUpdateConfig(broken, "worker", "failure_action: continue")} {
		s := after()
		expect(t, isJudgedByIt(s, s.compose(files)), "true")
		s.deploy(s.compose(files))
		expect(t, s.history.Baseline == nil, "true")
	}

	// A deploy of other services need not repair the sites, and does not make Holt forget how those have worked.
	s := after("web")
	expect(t, isJudgedByIt(s, s.compose(stillBroken, "worker")), "false")
	s.deploy(s.compose(stillBroken, "worker"))
	expect(t, isJudgedByIt(s, s.compose(broken, "web")), "true")
	expect(t, isJudgedByIt(s, s.compose(broken)), "true")
}
