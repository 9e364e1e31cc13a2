package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/testkit"
)

func (s *shop) releases() string {
	var out strings.Builder
	testkit.Must(s.t, (&Deployed{project: s.project}).Releases().Print(&out))
	return out.String()
}

func TestARollbackKeepsThePresentVariables(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(edited(webAndDB, "PASSWORD: old", "PASSWORD: old, LEGACY: kept")))
	s.deploy(s.compose(edited(webAndDB, "web:1", "web:2", "PASSWORD: old", "PASSWORD: rotated, ADDED: new")))
	values := func() string {
		return fmt.Sprintln(s.image("web"), s.variable("web", "PASSWORD"), s.variable("web", "LEGACY"), s.variable("web", "ADDED"))
	}
	expect(t, s.rollback(RollbackOptions{}), "--to 1 --restore-variables: ADDED, PASSWORD.", "come back: LEGACY.", "! rotated")
	expect(t, values(), "web:1 rotated kept new")

	// Undoing a failed deploy restores what was running, which is not what the restored deploy had.
	s.fail(s.compose(edited(webAndDB, "web:1", "web:3", "old", "typo")))
	s.rollback(RollbackOptions{})
	expect(t, values(), "web:1 rotated kept new")

	expect(t, s.rollback(RollbackOptions{To: 1, RestoresVariables: true}), "go back to what they were then: ADDED, PASSWORD.")
	expect(t, values(), "web:1 old kept (unset)")
}

func TestARollbackKeepsNoVariableThatNamesAServiceWhichItRemoves(t *testing.T) {
	const files = `
services:
  front: {image: front, restart: always, environment: {UP: "http://api:8080/", OTHER: backends}}
  api: {image: api, restart: always}`
	s := newShop(t)
	s.deploy(s.compose(files))
	s.deploy(s.compose(edited(files, "//api", "//backend", "api: {", "backend: {", "OTHER: backends", "OTHER: my-backend, NEW: backend")))
	_, err := s.restoredVersion(s.state(), RollbackOptions{})
	expect(t, err, "variable UP of front names the service backend", "--to 1 --restore-variables")
	s.rollback(RollbackOptions{To: 1, RestoresVariables: true})
	expect(t, s.variable("front", "UP"), "http://api:8080/")
}

func TestARollbackKeepsSecretsAndRestoresMountedFiles(t *testing.T) {
	const text = `
services:
  web:
    image: web
    restart: always
    command: [serve, "${PASSWORD}"]
    secrets: [token, {source: other, target: /etc/token}]
    volumes: ["./settings:/etc/settings:ro"]
secrets: {token: {file: token}, other: {file: token}}`
	s := newShop(t)
	deploy := func(text, version string) {
		for name, content := range map[string]string{".env": "PASSWORD=password-", "token": "token-", "settings": "settings-"} {
			testkit.Must(t, os.WriteFile(filepath.Join(s.dir, name), []byte(content+version), 0o600))
		}
		s.deploy(s.compose(text))
	}
	contents := func() (all []string) {
		for k := range uses([]object{s.deployment("web")}) {
			all = append(all, fmt.Sprintf("%s", dataOf(s.objects[k])))
		}
		return all
	}
	deploy(text, "1")
	deploy(text, "2")
	expect(t, s.rollback(RollbackOptions{}), "/etc/token, /run/secrets/token, the values in its commands", "! a command of")
	expect(t, contents(), "settings-1", "token-2", "password-2", "! token-1", "! password-1")

	deploy(edited(text, "[serve,", "[serve, --password,"), "3")
	expect(t, s.rollback(RollbackOptions{}), "Warning: a command of web has changed since")
}

func TestEachRollbackGoesBackOneMore(t *testing.T) {
	s := newShop(t)
	for _, image := range []string{"web:1", "web:2", "web:3"} {
		s.deploy(s.compose(edited(webAndDB, "web:1", image)))
	}
	v, err := s.restoredVersion(s.state(), RollbackOptions{})
	testkit.Must(t, err)
	s.fail(v)
	for _, want := range []string{"web:2", "web:1"} {
		s.rollback(RollbackOptions{})
		expect(t, s.image("web"), want)
	}
	_, err = s.restoredVersion(s.state(), RollbackOptions{})
	expect(t, err, "no earlier good deploy")
	_, err = s.restoredVersion(s.state(), RollbackOptions{To: 9})
	expect(t, err, "no saved release 9")
	s.rollback(RollbackOptions{To: 3})
	expect(t, s.image("web"), "web:3")
	expect(t, s.releases(), "6 (running)", "rollback to 3; change web: image", "create db")
}

func TestAReleaseIsSavedOnlyIfTheWholeProjectWasGood(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(webAndDB))
	next := edited(webAndDB, "db:1", "db:2", "web:1", "web:2", "old", "rotated")
	s.fail(s.compose(next, "db"))
	s.deploy(s.compose(next, "web"))
	expect(t, s.releases(), "! \n2 ", "has failed or not finished")
	s.rollback(RollbackOptions{})
	expect(t, fmt.Sprintln(s.image("db"), s.image("web"), s.variable("web", "PASSWORD")), "db:1 web:1 rotated")

	// Once the failed service is good too, the release has the new versions of both.
	s.fail(s.compose(next, "db"))
	s.deploy(s.compose(next, "web"))
	s.deploy(s.compose(next, "db"))
	expect(t, s.history.Releases[0].Changes, "db: image", "web: image")
}

func TestARollbackToAnOldReleaseKeepsTheStableAddresses(t *testing.T) {
	s := newShop(t)
	old := s.compose(edited(webAndDB, `"db:1",`, `"db:0", deploy: {endpoint_mode: dnsrr},`))
	old.lacksRules = true
	s.deploy(old)
	s.deploy(s.compose(webAndDB))
	s.rollback(RollbackOptions{})
	if s.image("db") != "db:0" || s.objects[key{apply.Service, "shop", aliasTarget(s.objects[key{apply.Service, "shop", "db"}])}] == nil {
		t.Errorf("got %v", s.objects)
	}
}

func TestARollbackToAPartlyMigratedReleaseKeepsTheStableAddresses(t *testing.T) {
	s := newShop(t)
	old := s.compose(edited(webAndDB, `"db:1",`, `"db:0", deploy: {endpoint_mode: dnsrr},`))
	old.lacksRules = true
	s.deploy(old)
	s.deploy(s.compose(edited(webAndDB, "web:1", "web:2"), "web"))
	s.deploy(s.compose(webAndDB))
	s.rollback(RollbackOptions{})
	expect(t, s.image("db")+" "+aliasTarget(s.objects[key{apply.Service, "shop", "db"}]), "db:0 db-vip")
}

func TestAForgedHistoryCausesNoPanic(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(webAndDB))
	s.history.Releases[0].Finished = []string{"web"}
	s.history.Releases[0].Compose = false
	s.history.Releases[0].Stages = [][]object{{newObject(apply.Deployment, "shop", "web")}}
	v, err := s.restoredVersion(s.state(), RollbackOptions{To: 1})
	testkit.Must(t, err)
	s.plan(v).previewRequest()

	s.history.Unfinished = []string{strings.Repeat("a", maxUnpackedBytes)}
	s.history.Releases = nil
	_, err = s.history.pack()
	expect(t, err, "too large")
}

func TestTheSecretsOfSavedReleasesAreNotPruned(t *testing.T) {
	s := newShop(t)
	for _, password := range []string{"first", "second", "third"} {
		s.deploy(s.compose(edited(webAndDB, "old", password)))
	}
	s.rollback(RollbackOptions{To: 1, RestoresVariables: true})
	expect(t, s.variable("web", "PASSWORD"), "first")
}

func TestTheKeyOfTheSecretsLastsAsLongAsTheirReleases(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(webAndDB))
	s.deploy(s.compose(edited(webAndDB, "PASSWORD: old", "")))
	expect(t, s.objects, "holt-compose")
}
