package kinds_test

import (
	"fmt"
	"testing"
)

func TestTrustedAnnotationsOfAPodCannotChange(t *testing.T) {
	k := find(t, "pods")
	const (
		pod      = `{metadata: {annotations: {%s}}, spec: {nodeName: a, containers: [{name: c, image: i}]}}`
		mirror   = "kubernetes.io/config.mirror: "
		appArmor = "container.apparmor.security.beta.kubernetes.io/c: "
	)
	for _, c := range []struct{ from, to, want string }{
		{"", mirror + "x", "may not add mirror pod annotation"},
		{"", mirror + `""`, "may not add mirror pod annotation"},
		{mirror + "x", mirror + "z", "may not remove or update mirror pod annotation"},
		{mirror + "x", "", "may not remove or update mirror pod annotation"},
		{mirror + `""`, "", "may not remove or update mirror pod annotation"},
		{mirror + "x", mirror + "x, a: b", ""},
		{"", appArmor + "unconfined", "may not add AppArmor annotations"},
	} {
		old := parse(t, k, fmt.Sprintf(pod, c.from))
		next := parse(t, k, fmt.Sprintf(pod, c.to))
		wantError(t, k.ValidateUpdate(next, old), c.want)
		wantError(t, k.Subresources["status"].Validate(next, old), c.want)
	}
}
