package imagebuild

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/testkit"
)

const projectWithBases = `
name: shop
services:
  app:
    image: myapp
    build:
      dockerfile: app
      additional_contexts: {shop-plain: ., alias: "docker-image://mybase", podman: "container-image://mybase"}
  base: {build: {dockerfile: base, tags: [tagged]}, image: docker.io/library/mybase}
  odd: {build: {dockerfile_inline: FROM scratch}, image: a=/home}
  plain: {build: {dockerfile_inline: FROM scratch}}
  tools: {build: {dockerfile_inline: FROM scratch}, profiles: [tools]}
`

func TestABuildUsesTheNewImageOfAnotherService(t *testing.T) {
	const (
		unrelated = "app map[] base map[] odd map[] plain map[]"
		baseFirst = "base map[] app map[{%s false}:holt.local/shop/base:latest]"
	)
	for name, c := range map[string]struct{ app, base, want string }{
		"unrelated images":           {app: "FROM debian", want: unrelated},
		"a base image":               {app: "FROM mybase", want: fmt.Sprintf(baseFirst, "mybase mybase")},
		"another spelling":           {app: "ARG B=localhost/mybase\nFROM $B", want: fmt.Sprintf(baseFirst, "$B localhost/mybase")},
		"a mount":                    {app: "FROM a\nRUN --mount=from=mybase ls", want: fmt.Sprintf(baseFirst, "mybase mybase")},
		"a context that is an image": {app: "FROM alias", want: fmt.Sprintf(baseFirst, "alias alias")},
		"Podman's spelling of that":  {app: "FROM podman", want: fmt.Sprintf(baseFirst, "podman podman")},
		"the default name":           {base: "FROM shop-plain", want: "plain map[] base map[{shop-plain shop-plain false}:holt.local/shop/plain:latest]"},
		"Holt's name for it":         {app: "FROM holt.local/shop/base", want: fmt.Sprintf(baseFirst, "holt.local/shop/base holt.local/shop/base")},
		"one of its tags":            {app: "FROM tagged", want: fmt.Sprintf(baseFirst, "tagged tagged")},
		"another tag":                {app: "FROM mybase:1", want: unrelated},
		"a stage with that name":     {app: "FROM debian AS mybase\nFROM mybase", want: unrelated},
		"both a stage and a base":    {app: "FROM mybase AS mybase", want: "rename the stage"},
		"its own name":               {app: "FROM myapp", want: unrelated},
		"a context in the file":      {app: "FROM shop-plain", want: unrelated},
		"a path in the name":         {app: "FROM a=/home", want: unrelated},
		"an inactive service":        {app: "FROM shop-tools", want: "may be outdated, because the service tools is not built"},
		"a cycle":                    {app: "FROM mybase", base: "FROM myapp", want: "in a cycle"},
	} {
		dir := t.TempDir()
		files := fstest.MapFS{"compose.yaml": {Data: []byte(projectWithBases)}, "app": {Data: []byte(c.app)}, "base": {Data: []byte(c.base)}}
		testkit.Must(t, os.CopyFS(dir, files))
		project, err := compose.Load(t.Context(), compose.Options{Dir: dir, Allow: func([]string) error { return nil }})
		testkit.Must(t, err)
		var got strings.Builder
		r := &Builder{Project: project, Say: func(format string, args ...any) { fmt.Fprintf(&got, format, args...) }}
		for _, b := range project.Builds {
			r.builds = append(r.builds, &build{Build: b})
		}
		if err := r.linkBuilds(); err != nil {
			got.WriteString(err.Error())
		} else {
			for _, b := range r.builds {
				fmt.Fprintf(&got, "%s %v ", b.Service, b.replacedImages)
				for use := range b.replacedImages {
					if strings.Contains(fmt.Sprint(b.Flags), "="+use.Name+"=") {
						t.Errorf("%s: the old context is still in %q", name, b.Flags)
					}
				}
			}
		}
		if !strings.Contains(got.String(), c.want) {
			t.Errorf("%s: got %s, want %s", name, &got, c.want)
		}
	}
}
