package deploy

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/compose"
)

func TestABuildUsesTheNewImageOfAnotherService(t *testing.T) {
	const link = "=docker-image://holt.local/shop/base:latest]"
	for name, c := range map[string]struct {
		app, base string
		flags     []string
		want      string
	}{
		"unrelated images":       {app: "FROM debian", want: "app [] base []"},
		"a base image":           {app: "FROM mybase", want: "base [] app [--build-context=mybase" + link},
		"another spelling":       {app: "FROM localhost/mybase:latest", want: "base [] app [--build-context=localhost/mybase:latest" + link},
		"another tag":            {app: "FROM mybase:1", want: "app [] base []"},
		"a stage with that name": {app: "FROM debian AS mybase\nFROM mybase", want: "app [] base []"},
		"its own name":           {app: "FROM myapp", want: "app [] base []"},
		"a context in the file":  {app: "FROM mybase", flags: []string{"--build-context=mybase=/a"}, want: "app [--build-context=mybase=/a] base []"},
		"a path in the name":     {app: "FROM a=/home", want: "app [] base []"},
		"a cycle":                {app: "FROM mybase", base: "FROM myapp", want: "build on each other"},
	} {
		r := &run{Options: Options{Out: io.Discard}, project: &Project{namespace: "shop"}, builds: []*build{
			{Build: compose.Build{Service: "app", Name: "app", Image: "myapp", Inline: c.app, Flags: c.flags}},
			{Build: compose.Build{Service: "base", Name: "base", Image: "docker.io/library/mybase", Inline: c.base}},
			{Build: compose.Build{Service: "odd", Name: "odd", Image: "a=/home"}},
		}}
		var got strings.Builder
		if err := r.linkBuilds(t.Context()); err != nil {
			got.WriteString(err.Error())
		} else {
			for _, b := range r.builds {
				fmt.Fprintf(&got, "%s %s ", b.Service, b.Flags)
			}
		}
		if !strings.Contains(got.String(), c.want) {
			t.Errorf("%s: got %s, want %s", name, &got, c.want)
		}
	}
}
