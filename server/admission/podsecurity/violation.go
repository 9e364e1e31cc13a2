package podsecurity

import (
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/pod-security-admission/api"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/server/admission"
)

var sharedEvaluator = sync.OnceValues(New)

// Violation says why admission would reject a pod of the template in a namespace. It returns "" if it would not.
func Violation(v fsm.View, namespace string, template *corev1.PodTemplateSpec) string {
	attempt := &admission.Attributes{View: v}
	attempt.Namespace = namespace
	p := policyOf(attempt)
	if p.Enforce.Level == api.LevelPrivileged {
		return ""
	}
	e, err := sharedEvaluator()
	if err != nil { // the server would not have started
		return ""
	}
	result := e.evaluate(attempt, p).of(p.Enforce, &template.ObjectMeta, &template.Spec)
	if result.Allowed {
		return ""
	}
	return fmt.Sprintf("%s %q: %s", problem.TextPodSecurity, p.Enforce.String(), result.ForbiddenDetail())
}
