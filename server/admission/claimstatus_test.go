package admission_test

import (
	"context"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

// onlyRight allows one request, written as "verb subresource namespace name".
type onlyRight string

func (r onlyRight) Authorize(_ context.Context, a auth.Attributes) (bool, string) {
	return strings.TrimSpace(strings.Join([]string{a.Verb, a.Subresource, a.Namespace, a.Name}, " ")) == string(r), ""
}

func TestEachPartOfAClaimsStatusNeedsItsOwnRight(t *testing.T) {
	type status = resourcev1.ResourceClaimStatus
	old := &resourcev1.ResourceClaim{Status: status{
		Allocation: &resourcev1.AllocationResult{NodeSelector: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
			MatchFields: []corev1.NodeSelectorRequirement{{Key: "metadata.name", Operator: corev1.NodeSelectorOpIn, Values: []string{"n1"}}}}}}},
		Devices: []resourcev1.AllocatedDeviceStatus{{Driver: "gpu"}, {Driver: "net"}}}}
	reserve := func(s *status) { s.ReservedFor = []resourcev1.ResourceClaimConsumerReference{{Name: "p"}} }
	report := func(s *status) { s.Devices[0].NetworkData = &resourcev1.NetworkDeviceData{} }
	for name, c := range map[string]struct {
		change  func(*status)
		node    string
		right   onlyRight
		allowed bool
	}{
		"nothing":                   {func(*status) {}, "", "", true},
		"a reservation":             {reserve, "", "patch binding", true},
		"with another verb":         {reserve, "", "update binding", false},
		"a driver reserves":         {reserve, "n1", "arbitrary-node:patch driver default gpu", false},
		"a deallocation":            {func(s *status) { *s = status{} }, "", "patch binding", true},
		"a scheduler reports":       {report, "", "patch binding", false},
		"a driver on the node":      {report, "n1", "associated-node:patch driver default gpu", true},
		"a driver on another node":  {report, "n2", "associated-node:patch driver default gpu", false},
		"a driver's controller":     {report, "n2", "arbitrary-node:patch driver default gpu", true},
		"another driver's entry":    {report, "n1", "arbitrary-node:patch driver default net", false},
		"removing another's status": {func(s *status) { s.Devices = s.Devices[:1] }, "n1", "arbitrary-node:patch driver default gpu", false},
	} {
		next := old.DeepCopy()
		c.change(&next.Status)
		err := admission.ResourceClaimStatus(c.right)(t.Context(), &admission.Attributes{Operation: admission.Update, Verb: "patch",
			Kind: kinds.Builtin().Of(old), Namespace: "default", Subresource: "status", Object: next, Old: old,
			User: auth.User{Name: "system:serviceaccount:a:b", Extra: map[string][]string{"authentication.kubernetes.io/node-name": {c.node}}}})
		if (err == nil) != c.allowed || err != nil && !apierrors.IsInvalid(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
