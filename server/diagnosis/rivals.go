package diagnosis

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/holtapi"
)

// describeRival returns the rival's kind and name. It leaves out the name if the rival is in another namespace, and the
// caller may not get it.
func (v visit) describeRival(r problem.Rival) string {
	kind, _ := holtapi.DiagnosedKindNamed(r.Kind)
	key := fsm.Key{Resource: kind.Resource, Namespace: r.Namespace, Name: r.Name}
	if v.May == nil || r.Namespace == v.d.Namespace || v.May("get", key) {
		return r.String()
	}
	return r.Kind + " of another namespace"
}

// hideRival removes the rival's name from a cause, unless the caller may see it.
func (v visit) hideRival(cause string, r problem.Rival) string {
	if r == (problem.Rival{}) {
		return cause
	}
	return strings.ReplaceAll(cause, r.String(), v.describeRival(r))
}

// conditionMessage returns the message of a Service's, a Gateway's or a route's condition, without the names of the rivals
// that the caller may not see.
func (v visit) conditionMessage(c *metav1.Condition) string {
	if c.Type == "ResolvedRefs" { // this condition mentions only the objects that its owner refers to, which are not rivals
		return c.Message
	}
	return problem.ReplaceRivals(c.Message, v.describeRival)
}
