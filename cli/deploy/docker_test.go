package deploy

import (
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// These tests cover behaviors that the end-to-end tests of Docker Compose check.

const siblings = `
services:
  db: {image: "db:1", restart: always}
  api: {image: api, restart: always, depends_on: {db: {condition: service_started, restart: true}}}
  web: {image: web, restart: always, depends_on: [api]}
  admin: {image: admin, restart: always, depends_on: [db]}`

func TestANamedServiceBringsItsDependenciesAndNothingElse(t *testing.T) {
	s := newShop(t)
	expect(t, s.deploy(s.compose(siblings, "web")), "create db", "create api", "create web", "! admin")

	// A dependency that is running stays as it is, even if its settings have changed.
	expect(t, s.deploy(s.compose(edited(siblings, "db:1", "db:2"), "admin")), "create admin", "! change db")
}

func TestOnlyADependentThatAsksForItRestartsWithItsDependency(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(siblings))
	expect(t, s.deploy(s.compose(edited(siblings, "db:1", "db:2"))), "change db", "change api", "! admin", "! web")
}

func TestStopAndStartActOnTheNamedServices(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(siblings))
	stop, err := s.planStop(s.state(), []string{"db", "web"})
	testkit.Must(t, err)
	if got := order(stop, stops); got != "deployment/web, deployment/db" {
		t.Errorf("stops %s", got)
	}
	s.write(stop)

	start, err := s.planStart(s.state(), []string{"web"})
	testkit.Must(t, err)
	expect(t, order(start, starts), "deployment/web", "! db")
	expect(t, start.notes, "deployment/db is still stopped")
}

func TestRemoveCoversTheServicesOfEveryProfile(t *testing.T) {
	s := newShop(t)
	text := edited(siblings, "image: admin,", "image: admin, profiles: [tools],")
	s.options.Profiles = []string{"tools"}
	s.deploy(s.compose(text))
	s.options.Profiles = nil
	s.deploy(s.compose(text))
	p, err := s.planRemoval(s.state(), false)
	testkit.Must(t, err)
	expect(t, order(p, deletes), "deployment/admin")
}
