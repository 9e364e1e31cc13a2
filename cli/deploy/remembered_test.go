package deploy

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/testkit"
)

// redeploy loads a source as if the project remembered before, and returns what it would remember next.
func redeploy(t *testing.T, before *compose.Inputs, s Source) (*compose.Inputs, error) {
	at, err := locate(s)
	testkit.Must(t, err)
	if before != nil && !s.Switch {
		if _, err := before.Recall(&at.options); err != nil {
			return nil, err
		}
	}
	p := &Project{source: s}
	testkit.Must(t, p.loadCompose(t.Context(), at.options))
	return p.sources, p.follow(before)
}

func enterShop(t *testing.T) {
	file := &fstest.MapFile{Data: []byte("services: {web: {image: web}, debug: {image: debug, profiles: [debug]}}")}
	t.Chdir(t.TempDir())
	testkit.Must(t, os.CopyFS(".", fstest.MapFS{"my_app/compose.yaml": file, "my-app/compose.yaml": file, "my_app/staging.yaml": file,
		"my_app/.env": {}, "my_app/staging.env": {}, "private.env": {}}))
	t.Chdir("my_app")
}

func TestAProjectRemembersItsFiles(t *testing.T) {
	enterShop(t)
	staging, err := redeploy(t, nil, Source{Files: []string{"compose.yaml", "staging.yaml"}, EnvFiles: []string{"staging.env"}, Profiles: []string{"debug"}})
	testkit.Must(t, err)
	production, err := redeploy(t, nil, Source{})
	testkit.Must(t, err)
	t.Setenv("COMPOSE_PROFILES", "debug")
	fromShell, err := redeploy(t, nil, Source{})
	testkit.Must(t, err)
	t.Setenv("COMPOSE_PROFILES", "")
	agree := func(string) error { return nil }
	for name, c := range map[string]struct {
		before *compose.Inputs
		source Source
		want   string
	}{
		"no flags":               {staging, Source{}, "[compose.yaml staging.yaml staging.env] [debug]"},
		"from another directory": {staging, Source{Path: "../my_app"}, "[compose.yaml staging.yaml staging.env]"},
		"another env file":       {staging, Source{EnvFiles: []string{".env"}}, "add --switch-files"},
		"a forgotten -n":         {production, Source{EnvFiles: []string{"staging.env"}}, "was made from compose.yaml, .env, but"},
		"the default, named":     {production, Source{Files: []string{"compose.yaml"}}, "[compose.yaml .env]"},
		"a confirmed switch":     {production, Source{EnvFiles: []string{"staging.env"}, Confirm: agree}, "[compose.yaml staging.env]"},
		"back to the defaults":   {staging, Source{Switch: true}, "[compose.yaml .env] []"},
		"a profile of the shell": {fromShell, Source{}, "[debug]"},
		"a similar name":         {production, Source{Path: "../my-app"}, `belongs to the Compose project "my_app"`},
		"a missing file":         {&compose.Inputs{EnvFiles: []string{"gone.env"}}, Source{}, "--env-file gone.env, which cannot be read"},
	} {
		t.Run(name, func(t *testing.T) {
			if next, err := redeploy(t, c.before, c.source); err != nil {
				expect(t, err, c.want)
			} else {
				expect(t, next, c.want)
			}
		})
	}
}

// The role edit can change the record, and an administrator may deploy next.
func TestARememberedPathOutsideTheProjectNeedsConsent(t *testing.T) {
	enterShop(t)
	private, err := filepath.Abs("../private.env")
	testkit.Must(t, err)
	testkit.Must(t, os.Symlink(private, "link.env"))
	yes := func([]string) error { return nil }
	for _, forged := range []*compose.Inputs{{EnvFiles: []string{private}}, {EnvFiles: []string{"../private.env"}}, {EnvFiles: []string{"link.env"}},
		{Files: []string{"../my-app/compose.yaml"}}} {
		_, err := redeploy(t, forged, Source{Allow: yes})
		expect(t, err, "which is outside its directory: pass that flag again")
	}
	deny := func(requests []string) error { return errors.New(requests[0]) }
	_, err = redeploy(t, &compose.Inputs{HostPaths: []string{"agent-1:/etc"}}, Source{Allow: deny})
	expect(t, err, "agent-1:/etc of a node")
}
