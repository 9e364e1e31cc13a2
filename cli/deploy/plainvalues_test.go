package deploy

import (
	"fmt"
	"testing"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/holtapi"
)

func TestThePlanHidesTheCommandsOfV040(t *testing.T) {
	version := func(annotations ...string) object {
		u := newObject(apply.Deployment, "shop", "db")
		all := map[string]string{}
		for _, name := range annotations {
			all[name] = "1"
		}
		u.SetAnnotations(all)
		return u
	}
	old := version(compose.StageAnnotation)
	present := version(compose.StageAnnotation, compose.ValuesInSecretsAnnotation)
	for name, c := range map[string]struct {
		live, next object
		want       string
	}{
		"the first deploy": {old, present, "(hidden) b, (hidden) <nil>, 1 2"},
		"a rollback":       {old, old, "(hidden) (hidden), (hidden) <nil>, 1 2"},
		"a later deploy":   {present, present, "a b, a <nil>, 1 2"},
		"manifests":        {version(), version(), "a b, a <nil>, 1 2"},
	} {
		s := &step{object: c.next, live: c.live}
		f := []holtapi.ChangedField{
			{Path: "spec.template.spec.containers[db].readinessProbe.exec.command", From: "a", To: "b"},
			{Path: `spec.template.metadata.annotations["traefik.users"]`, From: "a"},
			{Path: "spec.template.spec.containers[db].image", From: "1", To: "2"},
		}
		s.hidePlainValues(f)
		if got := fmt.Sprintf("%v %v, %v %v, %v %v", f[0].From, f[0].To, f[1].From, f[1].To, f[2].From, f[2].To); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
