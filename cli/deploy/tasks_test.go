package deploy

import (
	"io"
	"slices"
	"testing"

	"github.com/holt-project/holt/cli/apply"
)

const seeded = `
services:
  db: {image: db, restart: always, volumes: ["first:/data"]}
  seed: {image: "seed:1", depends_on: [db]}
volumes: {first: {}, second: {}}`

func newSeededShop(t *testing.T) *shop {
	s := newShop(t)
	s.deploy(s.compose(seeded))
	s.finish("seed")
	s.reopen()
	return s
}

func TestWhenAFinishedServiceRunsAgain(t *testing.T) {
	s := newSeededShop(t)
	plan := func(text string, services ...string) string {
		return printed(&s.plan(s.compose(text, services...)).plan, true)
	}
	onSecond := edited(seeded, "first:/", "second:/")
	expect(t, plan(seeded), "! seed")
	expect(t, plan(edited(seeded, "image: db", "image: newer")), "! seed")
	expect(t, plan(seeded, "seed"), "restart seed: runs again because you have named it")
	expect(t, plan(onSecond), "restart seed: runs again because it has never run with the PVC second")
	expect(t, plan(onSecond, "db"), "seed has never run with the PVC second, and is not part of this deploy")

	// A new version runs by itself, so a restart would run it twice.
	expect(t, plan(edited(seeded, "seed:1", "seed:2"), "seed"), "change seed: image, runs again |")

	s.deploy(s.compose(onSecond))
	s.finish("seed")
	expect(t, plan(seeded), "! seed")
}

func TestAServiceThatV040HasFinishedDoesNotRunForANewTemplate(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(edited(seeded, `"seed:1",`, `"seed:1", stop_grace_period: 1s,`)))
	s.patch(patch{s.deployment("seed"), map[string]any{"spec": map[string]any{"replicas": 0}}})
	s.patch(patch{s.deployment("seed"), annotationPatch(map[string]any{parkedAnnotation: "0123456789abcdef"})})
	s.deploy(s.compose(seeded))
	if !isParked(s.deployment("seed")) {
		t.Error("the service runs again")
	}
	s.deploy(s.compose(edited(seeded, "seed:1", "seed:2")))
	if isScaledToZero(s.deployment("seed")) {
		t.Error("a new image does not run")
	}
}

func TestARollbackRunsNoTask(t *testing.T) {
	s := newSeededShop(t)
	s.fail(s.compose(edited(seeded, "seed:1", "broken")))
	s.rollback(RollbackOptions{})
	s.deploy(s.compose(seeded))
	if !isParked(s.deployment("seed")) || s.image("seed") != "seed:1" {
		t.Errorf("got %v", s.deployment("seed"))
	}
}

func TestARollbackRestoresAWorkerWhoseNewVersionHasExited(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(seeded))
	s.deploy(s.compose(edited(seeded, "seed:1", "exits")))
	s.finish("seed")
	s.reopen()
	s.rollback(RollbackOptions{})
	if isScaledToZero(s.deployment("seed")) || s.image("seed") != "seed:1" {
		t.Errorf("got %v", s.deployment("seed"))
	}
}

func TestAJobOfV040DoesNotRunAgainForANewTranslation(t *testing.T) {
	text := edited(seeded, `"seed:1",`, `"seed:1", environment: {HOST: db}, deploy: {mode: replicated-job},`)
	s := newShop(t)
	old := s.compose(text)
	job := old.objects()[len(old.objects())-1]
	job.SetName("seed-old")
	job.SetAnnotations(nil)
	mapsIn(apply.PodSpec(job)["containers"])[0]["env"] = []any{map[string]any{"name": "HOST", "value": "db"}}
	s.deploy(old)
	s.setStatus(job, `{conditions: [{type: Complete, status: "True"}]}`)
	expect(t, printed(&s.plan(s.compose(edited(text, "HOST: db", "HOST: other"))).plan, true), "change seed: variables, runs again")

	expect(t, s.deploy(s.compose(text)), "does not run again")
	jobs := s.state().ofKind(apply.Job)
	expect(t, jobs[0], "completions:0", "! seed-old")
	s.setStatus(jobs[0], `{conditions: [{type: Complete, status: "True"}]}`)
	expect(t, s.deploy(s.compose(text)), "No service changes")
	expect(t, s.deploy(s.compose(text, "seed")), "replace seed: runs again")
	expect(t, s.state().ofKind(apply.Job)[0], "! completions:0")
}

func TestAServiceThatMustBeHealthyMustNotFinish(t *testing.T) {
	const text = `services:
  db: {image: db, healthcheck: {test: [CMD, ping]}}
  web: {image: web, restart: always, depends_on: {db: {condition: service_healthy}}}`
	s := newShop(t)
	s.deploy(s.compose(text))
	s.finish("db")
	p := s.plan(s.compose(text))
	expect(t, printed(&p.plan, true), "restart db: runs again because another service needs it")
	db := p.steps()[slices.IndexFunc(p.steps(), func(candidate *step) bool { return candidate.action == restarts })]
	if o := quietExecutor(io.Discard).observe(t.Context(), db, workload{live: db.live}); !o.failed {
		t.Errorf("got %+v", o)
	}
}

func TestOneVersionOfAJobRunsAtATime(t *testing.T) {
	text := edited(seeded, `"seed:1",`, `"seed:1", deploy: {mode: replicated-job},`)
	s := newShop(t)
	s.deploy(s.compose(text))
	s.setStatus(s.state().ofKind(apply.Job)[0], `{conditions: [{type: Complete, status: "True"}]}`)
	s.fail(s.compose(edited(text, "seed:1", "seed:2")))
	p := s.fail(s.compose(text))
	expect(t, printed(&p.plan, true), "runs again because another version has run since")
	for _, job := range s.state().ofKind(apply.Job) {
		expect(t, job, "seed:1")
	}
}

func TestARollbackBringsBackAFinishedServiceWithoutRunningIt(t *testing.T) {
	s := newSeededShop(t)
	s.deploy(s.compose(edited(seeded, `"seed:1",`, `"seed:1", x-holt: {schedule: "@daily"},`)))
	s.rollback(RollbackOptions{})
	if seed := s.deployment("seed"); seed == nil || !isParked(seed) {
		t.Errorf("got %v", seed)
	}
}

func TestAFinishedServiceDoesNotHoldItsVolume(t *testing.T) {
	text := edited(seeded, `"seed:1",`, `"seed:1", volumes: ["second:/data"],`)
	s := newShop(t)
	s.deploy(s.compose(text))
	s.finish("seed")
	if _, err := s.tryPlan(s.compose(edited(text, `"seed:1",`, `"seed:1", x-holt: {schedule: "@daily"},`))); err != nil {
		t.Error(err)
	}
}
