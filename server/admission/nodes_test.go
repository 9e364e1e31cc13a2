package admission_test

import (
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

func TestAnAgentThatIsTooOldCannotCreateItsNode(t *testing.T) {
	agent := auth.User{Name: "system:node:n1", Groups: []string{auth.NodesGroup}}
	tooOld := map[string]string{localvolume.PathAnnotation: "/volumes"}
	recent := map[string]string{localvolume.PathAnnotation: "/volumes", appsleep.SupportAnnotation: "v0.4.0-dev"}
	for name, test := range map[string]struct {
		user        auth.User
		operation   admission.Operation
		annotations map[string]string
		rejected    bool
	}{
		"an old agent":            {agent, admission.Create, tooOld, true},
		"a recent agent":          {agent, admission.Create, recent, false},
		"a virtual kubelet":       {agent, admission.Create, nil, false},
		"a Node that exists":      {agent, admission.Update, tooOld, false},
		"an administrator's copy": {auth.User{Name: "admin"}, admission.Create, tooOld, false},
	} {
		node := nodeObject("n1")
		node.Annotations = test.annotations
		a := &admission.Attributes{Operation: test.operation, Kind: kinds.Builtin().ByStore("nodes"), User: test.user, Object: node}
		err := admission.AgentRelease(t.Context(), a)
		if apierrors.IsForbidden(err) != test.rejected || err != nil && !strings.Contains(err.Error(), compat.Advice) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
