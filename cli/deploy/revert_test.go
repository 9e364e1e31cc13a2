package deploy

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/testkit"
)

// revert takes back a plan whose steps have all been written. It returns the printed plan for that, or the reason why there is none.
func (s *shop) revert(failed *planner) string {
	v, err := failed.revertedVersion(failed.steps(), s.state())
	if err != nil {
		return err.Error()
	}
	p := s.plan(v)
	s.write(&p.plan)
	for _, old := range p.toPrune() {
		s.remove(old)
	}
	return printed(&p.plan, v.isCompose)
}

func TestARejectedReleaseGoesBackAsAWhole(t *testing.T) {
	s := serving(t, webAndWorker)
	next := edited(webAndWorker, "app:1", "app:2", "MODE: old", "MODE: new", "shop.test", "new.test", "volumes: {data", "  mailer: {image: a}\nvolumes: {data")
	expect(t, s.revert(s.fail(s.compose(next))), "change web: image, variables", "change worker: image", "prune mailer", "! db")
	expect(t, s.variable("web", "MODE"), "old")
	expect(t, hostsAndPorts(s.state().ofKind(apply.Ingress)[0]), "shop.test", "! new.test")
	expect(t, printed(&s.planOf(webAndWorker).plan, true), "No service changes")
}

func TestOnlyWhatADeployHasReachedGoesBack(t *testing.T) {
	s := serving(t, webAndWorker)
	s.fail(s.compose(edited(webAndWorker, "app:1", "app:2"), "worker"))
	expect(t, s.revert(s.fail(s.compose(edited(webAndWorker, "app:1", "app:3"), "web"))), "change web: image", "! worker", "! prune")
	expect(t, s.image("web")+s.image("worker"), "app:1app:2")
}

func TestAServiceThatIsRejectedOrHasOptedOutStays(t *testing.T) {
	next := edited(webAndWorker, "app:1", "app:2")
	s := serving(t, webAndWorker)
	failed := s.fail(s.compose(next))
	s.setStatus(s.deployment("worker"), `{conditions: [{type: `+string(guard.Condition)+`, status: "False"}]}`)
	expect(t, s.revert(failed), "change web: image", "! worker")

	s = serving(t, webAndWorker)
	failed = s.fail(s.compose(withUpdateConfig(next, "worker", "failure_action: continue")))
	expect(t, s.revert(failed), "change web: image", "deployment/worker keeps its new version", "! change worker")
}

func TestAfterAnAbandonedDeployAllServicesGoBack(t *testing.T) {
	s := serving(t, webAndWorker)
	s.fail(s.compose(edited(webAndWorker, "app:1", "app:2")))
	failed := s.fail(s.compose(edited(webAndWorker, "app:1", "app:3")))
	s.setStatus(s.deployment("web"), `{conditions: [{type: `+string(guard.Condition)+`, status: "False"}]}`)
	v, err := failed.revertedVersion(failed.plan.stages[0], s.state())
	testkit.Must(t, err)
	expect(t, printed(&s.plan(v).plan, true), "change web: image", "change worker: image")
	expect(t, v.undoesAll, "true")

	// That includes a service that is no longer in the files.
	s = serving(t, webAndWorker)
	s.fail(s.compose(edited(webAndWorker, "app:1", "app:2")))
	expect(t, s.revert(s.fail(s.compose(edited(webAndWorker, "  worker:", "  renamed:")))), "change worker: image")
}

func TestWhenNothingGoesBack(t *testing.T) {
	next := edited(webAndWorker, "app:1", "app:2")
	s := newShop(t)
	expect(t, s.revert(s.fail(s.compose(next))), "no saved release")
	s = serving(t, webAndWorker)
	expect(t, s.revert(s.fail(s.compose(withUpdateConfig(next, "web", "failure_action: pause")))), "web has failure_action: pause")

	expect(t, s.revert(s.fail(s.manifests("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}"))), "another kind of files")

	s = serving(t, webAndWorker)
	failed := s.fail(s.compose(next))
	s.remove(s.state().ofKind(apply.Claim)[0])
	_, err := failed.revertedVersion(failed.steps(), s.state())
	expect(t, err, "needs the PersistentVolumeClaim shop/data")

	s = serving(t, webAndWorker)
	s.history.Migrations = []string{"deployment/db"}
	expect(t, s.revert(s.fail(s.compose(next))), "deployment/db may have migrated data")
	s.deploy(s.compose(next))
	expect(t, s.history.Migrations, "[]")
}

func TestWhichStepsMayMigrateData(t *testing.T) {
	withJob := edited(webAndWorker, "volumes: {data", "  migrate: {image: \"tool:1\", deploy: {mode: replicated-job}}\nvolumes: {data")
	s := serving(t, withJob)
	s.setStatus(s.state().ofKind(apply.Job)[0], `{conditions: [{type: Complete, status: "True"}]}`)
	for files, want := range map[string]string{
		edited(withJob, "app:1", "app:2"):               "[]",
		edited(withJob, "db:1", "db:2"):                 "[db]",
		edited(withJob, "tool:1", "tool:2"):             "[migrate]",
		edited(withJob, `"db:1",`, `"db:1", scale: 0,`): "[]",
	} {
		var got []string
		for _, step := range s.planOf(files).steps() {
			if step.mayMigrate() {
				got = append(got, serviceName(step.object))
			}
		}
		expect(t, got, want)
	}
}

func TestManifestsGoBackWithTheirConfiguration(t *testing.T) {
	s := newShop(t)
	files := func(value string) *version {
		return s.manifests(fmt.Sprintf("{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {a: %s}}", value),
			fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {name: login}, type: Opaque, data: {a: %s}}", base64.StdEncoding.EncodeToString([]byte(value))),
			`{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {spec: {containers:
  [{name: c, envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: login}}]}]}}}}`)
	}
	s.deploy(files("old"))
	expect(t, s.revert(s.fail(files("new"))), "change Secret shop/login", "change ConfigMap shop/settings", "change Deployment shop/web: configuration")
	expect(t, printed(&s.plan(files("old")).plan, false), "No service changes")
}

func TestAPauseAlsoHoldsForASecondDeployOfTheSameFiles(t *testing.T) {
	pausing := withUpdateConfig(webAndWorker, "web", "failure_action: pause")
	next := edited(pausing, "MODE: old", "MODE: new")
	s := serving(t, pausing)
	s.fail(s.compose(next))
	expect(t, s.revert(s.fail(s.compose(next))), "web has failure_action: pause")

	s = serving(t, pausing)
	expect(t, s.revert(s.fail(s.compose(edited(pausing, `worker: {image: "app:1"`, `worker: {image: "app:2"`)))), "change worker: image")
}

func TestANewServiceThatHasFinishedMayHaveMigratedData(t *testing.T) {
	next := edited(webAndWorker, "app:1", "app:2", "volumes: {data", "  migrate: {image: tool}\nvolumes: {data")
	s := serving(t, webAndWorker)
	failed := s.fail(s.compose(next))
	s.finish("migrate")
	expect(t, s.revert(failed), "deployment/migrate may have migrated data")
	expect(t, s.revert(s.fail(s.compose(next))), "deployment/migrate may have migrated data")

	s.deploy(s.compose(next))
	expect(t, slices.ContainsFunc(s.planOf(edited(next, "image: tool", "image: other")).steps(), (*step).mayMigrate), "true")
	expect(t, s.revert(s.fail(s.compose(edited(next, "app:2", "app:3")))), "change web: image")
}

func TestAnUnfinishedDeployOfV040MayHaveMigratedData(t *testing.T) {
	next := edited(webAndWorker, "app:1", "app:2")
	for attempts, want := range map[int]string{0: "v0.4.0 may have migrated data", 2: "change web: image"} {
		s := serving(t, webAndWorker)
		s.history.Unfinished = []string{wholeProject}
		s.history.Attempts = attempts
		stored, err := s.history.pack()
		testkit.Must(t, err)
		s.objects[keyOf(stored)] = stored
		s.reopen()
		expect(t, s.revert(s.fail(s.compose(next))), want)
	}
}

func TestAResumedJobMayMigrateData(t *testing.T) {
	const job = "{apiVersion: batch/v1, kind: Job, metadata: {name: migrate}, spec: {suspend: %t, template: {spec: {containers: [{name: c}]}}}}"
	s := newShop(t)
	s.deploy(s.manifests(fmt.Sprintf(job, true)))
	expect(t, s.plan(s.manifests(fmt.Sprintf(job, false))).steps()[0].mayMigrate(), "true")
}

func TestManifestsGoBackToAConfigMapThatTheReleaseHasRenamed(t *testing.T) {
	s := newShop(t)
	files := func(name string) *version {
		return s.manifests(fmt.Sprintf("{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}, data: {a: b}}", name),
			"{apiVersion: v1, kind: ConfigMap, metadata: {name: common}, data: {a: b}}",
			fmt.Sprintf(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {spec: {containers:
  [{name: c, envFrom: [{configMapRef: {name: %s}}, {configMapRef: {name: common}}]}]}}}}`, name))
	}
	s.deploy(files("old"))
	s.revert(s.fail(files("new")))
	expect(t, printed(&s.plan(files("old")).plan, false), "! change Deployment")
}

func TestMigrationsAreSavedBeforeTheyRun(t *testing.T) {
	s := serving(t, webAndWorker)
	note := func(v *version) []string {
		p := s.plan(v)
		e := s.connect(io.Discard, nil).newExecutor(&p.plan, "")
		testkit.Must(t, e.noteMigrations(t.Context(), p.steps()))
		return s.history.Migrations
	}
	expect(t, note(s.compose(edited(webAndWorker, "app:1", "app:2"))), "[]")
	s.history.Migrations = []string{"job/earlier"}
	expect(t, note(s.compose(edited(webAndWorker, "db:1", "db:2"))), "[deployment/db job/earlier]")
	expect(t, string(s.history.saved), "deployment/db")

	// They count until the whole project is good again.
	s.fail(s.compose(edited(webAndWorker, "db:1", "db:2")))
	s.deploy(s.compose(edited(webAndWorker, "app:1", "app:2"), "worker"))
	expect(t, s.history.Migrations, "deployment/db")
}

func TestWhatOnlyAnOptedOutServiceUsesStays(t *testing.T) {
	s := newShop(t)
	files := func(value string) *version {
		const app = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: %[1]s, annotations: {holt.dev/guard: "%[2]t"}}, spec: {template: {
  metadata: {labels: {app: %[1]s}}, spec: {containers: [{name: c, envFrom: [{configMapRef: {name: %[1]s}}, {configMapRef: {name: common}}]}]}}}}`
		const settings = "{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}, data: {a: %s}}"
		const service = "{apiVersion: v1, kind: Service, metadata: {name: %[1]s}, spec: {selector: {app: %[1]s}, ports: [{name: %[2]s}]}}"
		texts := []string{fmt.Sprintf(settings, "common", value)}
		for name, isGuarded := range map[string]bool{"web": true, "beta": false} {
			texts = append(texts, fmt.Sprintf(app, name, isGuarded), fmt.Sprintf(settings, name, value), fmt.Sprintf(service, name, value))
		}
		return s.manifests(texts...)
	}
	s.deploy(files("old"))
	expect(t, s.revert(s.fail(files("new"))), "change ConfigMap shop/web", "change ConfigMap shop/common", "change Service shop/web", "! shop/beta")
}

func TestOnlyARejectionIsTakenBack(t *testing.T) {
	s := newShop(t)
	p := s.fail(s.compose(webAndWorker))
	output := func(failure error) string {
		var out strings.Builder
		s.connect(&out, nil).newExecutor(&p.plan, "").revertIfRejected(t.Context(), p, failure)
		return out.String()
	}
	expect(t, output(nil)+output(io.EOF), "! rolled back", "! --no-guard")
	expect(t, output(rejection{error: io.EOF}), "Nothing was rolled back", "--no-guard")
	expect(t, output(rejection{error: io.EOF, isFinal: true}), "Nothing was rolled back", "! --no-guard")
}

func TestASiteThatWasPrunedToFreeItsHostComesBack(t *testing.T) {
	const site = "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: %s}, spec: {rules: [{host: shop.test}]}}"
	s := newShop(t)
	s.deploy(s.manifests(fmt.Sprintf(site, "old")))
	failed := s.fail(s.manifests(fmt.Sprintf(site, "new")))
	s.remove(failed.toPrune()[0])
	expect(t, s.revert(failed), "create Ingress shop/old", "prune Ingress shop/new")
}

func TestAFailedRolloutIsTakenBackIfTheSitesAreWorse(t *testing.T) {
	// The rollout fails at its first write, because the cluster of connect does not know all kinds.
	rollOut := func(ctx context.Context, after nodestats.Outcome) string {
		s := serving(t, webAndWorker)
		s.history.Migrations = []string{"job/earlier"}
		var out strings.Builder
		var site nodestats.Outcome
		d := s.connect(&out, &site)
		d.Patience = time.Minute
		p := s.fail(s.compose(edited(webAndWorker, "app:1", "app:2", "MODE: old", "MODE: new")))
		scope := p.siteScope()
		testkit.Must(t, runSteps(t.Context(), d.startBaseline(t.Context(), p, scope)))
		site = after
		err := d.newExecutor(&p.plan, "").rollOut(ctx, p, scope)
		expect(t, err, "! <nil>", "! the sites")
		return out.String()
	}
	expect(t, rollOut(t.Context(), "500"), "the sites work worse", "Nothing was rolled back, because job/earlier may have migrated", "! --no-guard")
	expect(t, rollOut(t.Context(), ""), "! the sites", "! rolled back")

	soon, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	expect(t, rollOut(soon, "502"), "the sites work worse")
	cancel()
	expect(t, rollOut(soon, "500"), "! the sites", "! rolled back")
}

func TestAJobThatHasRunAgainCountsUntilTheNextRelease(t *testing.T) {
	withJob := edited(webAndWorker, "volumes: {data", "  migrate: {image: \"tool:1\", deploy: {mode: replicated-job}}\nvolumes: {data")
	s := serving(t, withJob)
	complete := func() {
		s.setStatus(s.state().ofKind(apply.Job)[0], `{conditions: [{type: Complete, status: "True"}]}`)
	}
	complete()
	rerun := s.plan(s.compose(withJob, "migrate"))
	testkit.Must(t, s.connect(io.Discard, nil).newExecutor(&rerun.plan, "").noteMigrations(t.Context(), rerun.steps()))
	s.deploy(s.compose(withJob, "migrate"))
	complete()
	expect(t, s.history.Migrations, "job/migrate")
	s.deploy(s.compose(withJob))
	expect(t, s.history.Migrations, "job/migrate")
	s.deploy(s.compose(edited(withJob, "app:1", "app:2")))
	expect(t, s.history.Migrations, "[]")
}

func TestACompleteRollbackLeavesNothingUnfinished(t *testing.T) {
	next := edited(webAndWorker, "app:1", "app:2")
	isComplete := func(s *shop, failed *planner) bool {
		v, err := failed.revertedVersion(failed.steps(), s.state())
		testkit.Must(t, err)
		return v.undoesAll
	}
	s := serving(t, webAndWorker)
	expect(t, isComplete(s, s.fail(s.compose(next))), "true")
	expect(t, isComplete(s, s.fail(s.compose(edited(next, "app:2", "app:3"), "web"))), "false")

	s = serving(t, webAndWorker)
	expect(t, isComplete(s, s.fail(s.compose(withUpdateConfig(next, "worker", "failure_action: continue")))), "false")

	s = serving(t, webAndWorker)
	failed := s.fail(s.compose(next))
	s.setStatus(s.deployment("web"), `{conditions: [{type: `+string(guard.Condition)+`, status: "False"}]}`)
	expect(t, isComplete(s, failed), "false")
}
