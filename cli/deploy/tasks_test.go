package deploy

import "testing"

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
	expect(t, plan(seeded, "seed"), "restart seed: you have named it")
	expect(t, plan(onSecond), "restart seed: it has never run with the PVC second")
	expect(t, plan(onSecond, "db"), "seed has never run with the PVC second, and is not part of this deploy")

	// A new version runs by itself, so a restart would run it twice.
	expect(t, plan(edited(seeded, "seed:1", "seed:2"), "seed"), "change seed: image |")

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
