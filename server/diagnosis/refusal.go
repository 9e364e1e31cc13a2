package diagnosis

import (
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/problem"
	"github.com/holt-project/holt/server/controllers"
)

// failedCreate is the reason of the Event that a controller's owner gets when admission refuses a new object.
const failedCreate = "FailedCreate"

var (
	quotaName     = regexp.MustCompile(`(?:exceeded|failed) quota: ([a-z0-9.-]+)`)
	refusalAdvice = []advice{
		{problem.TextWebhookFailed, "start the webhook's server, or ask an administrator to remove the webhook; holt status names its configuration"},
		{problem.TextWebhookDenied, "change the template as the webhook demands"},
		{problem.TextPolicyDenied, "change the template as the admission policy demands"},
		{problem.TextQuotaExceeded, "raise the quota, request less, or delete other objects that it counts"},
		{problem.TextQuotaFailed, "set these requests and limits in the template, or add a LimitRange with defaults"},
		{problem.TextPodSecurity, "change the template's securityContext as the message says, or change the namespace's label pod-security.kubernetes.io/enforce"},
		{"service account", "create the ServiceAccount, or correct serviceAccountName"},
		{"PriorityClass", "create the PriorityClass, or correct priorityClassName"},
		{"RuntimeClass", "create the RuntimeClass, or remove runtimeClassName"},
		{" usage per ", "bring the template's requests and limits within the namespace's LimitRange, or change the LimitRange"},
		{"", "change the template or the namespace as the message says; the controller tries again by itself"},
	}
)

// refusedChildren reports admission's last refusal while the controller still plans a creation. An older refusal is no cause.
func (v visit) refusedChildren(owner metav1.Object, controller func() controllers.Controller) bool {
	v.checked("refusals by quotas and admission")
	e := v.lastEvent(owner, failedCreate)
	return e != nil && v.plans(controller(), controllers.Create) && v.refusal(e)
}

// plans reports whether the controller wants such a change for the visit's object.
func (v visit) plans(c controllers.Controller, verb controllers.Verb) bool {
	return slices.ContainsFunc(c.Plan(v.View, v.key, v.Now).Changes, func(ch controllers.Change) bool { return ch.Verb == verb })
}

// refusal reports whether it has an Event to report.
func (v visit) refusal(e *corev1.Event) bool {
	if e != nil {
		v.refused(strings.TrimPrefix(e.Message, "Error creating: "))
	}
	return e != nil
}

func (v visit) refused(message string) {
	command := ""
	if name := quotaName.FindStringSubmatch(message); name != nil {
		v = v.at("resourcequotas", v.key.Namespace, name[1])
		if quota, _ := read[*corev1.ResourceQuota](v); quota != nil {
			command = v.kubectl("describe")
		}
	}
	v.fail(message, adviceFor(refusalAdvice, message), command)
}
