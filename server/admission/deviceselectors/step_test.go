package deviceselectors

import (
	"fmt"
	"strings"
	"testing"

	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
)

func TestSelectorsAreCompiled(t *testing.T) {
	registry := kinds.Builtin()
	for expression, want := range map[string]string{
		`device.capacity["example.com"].memory.compareTo(quantity("1Gi")) >= 0`: "",
		`device.colour == "red"`: "undefined field 'colour'",
		`device.driver`:          "must evaluate to bool",
		strings.Repeat("device.attributes.all(a, ", 5) + "a != '')))))": "exceeds cost limit",
	} {
		selectors := []resourcev1.DeviceSelector{{CEL: &resourcev1.CELDeviceSelector{Expression: expression}}}
		class := &resourcev1.DeviceClass{}
		claim := &resourcev1.ResourceClaim{}
		template := &resourcev1.ResourceClaimTemplate{}
		class.Spec.Selectors = selectors
		claim.Spec.Devices.Requests = []resourcev1.DeviceRequest{{Exactly: &resourcev1.ExactDeviceRequest{Selectors: selectors}}}
		template.Spec.Spec.Devices.Requests = []resourcev1.DeviceRequest{{FirstAvailable: []resourcev1.DeviceSubRequest{{Selectors: selectors}}}}
		for _, obj := range []fsm.Value{class, claim, template} {
			a := &admission.Attributes{Kind: registry.Of(obj), Object: obj}
			if err := Step(t.Context(), a); apierrors.IsInvalid(err) != (want != "") || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%T with %s: got %v, want %q", obj, expression, err, want)
			}
			a.Old = obj
			if err := Step(t.Context(), a); err != nil {
				t.Errorf("a stored expression was checked again: %v", err)
			}
		}
	}
}
