package diagnosis

import (
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/server/controllers"
)

// failedCreate is the reason of the Event that a workload gets when admission rejects an object that its controller creates.
const failedCreate = "FailedCreate"

var (
	quotaName     = regexp.MustCompile(`(?:exceeded|failed) quota: ([a-z0-9.-]+)`)
	refusalAdvice = []advice{
		{problem.TextWebhookFailed, "start the webhook's server, or fix its Service or certificate; if it was uninstalled, " +
			"ask an administrator to remove the webhook, which kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations lists"},
		{problem.TextWebhookDenied, "change the template as the webhook requires"},
		{problem.TextPolicyDenied, "change the template as the admission policy requires"},
		{problem.TextQuotaExceeded, "raise the quota, request less, or delete other objects that count against it"},
		{problem.TextQuotaFailed, "set those requests and limits in the template, or add a LimitRange with defaults"},
		{problem.TextPodSecurity, "change the template's securityContext as the message says, or change the namespace's label pod-security.kubernetes.io/enforce"},
		{problem.TextTerminating, "wait until the namespace has been deleted, and create the app again if you still need it"},
		{"service account", "create the ServiceAccount, or fix serviceAccountName"},
		{"PriorityClass", "create the PriorityClass, or fix priorityClassName"},
		{"RuntimeClass", "create the RuntimeClass, or remove runtimeClassName"},
		{"must be less than or equal to", "set a limit in the template that is at least its request, because a LimitRange gives it a lower default limit"},
		{" usage per ", "bring the template's requests and limits within the namespace's LimitRange, or change the LimitRange"},
		{"", "change the template or the namespace as the message says; the controller retries automatically"},
	}
)

// refusedChildren adds a finding if admission has rejected an object that the owner's controller tried to create, and reports
// whether it did. It ignores the Event once the controller has nothing left to create.
func (v visit) refusedChildren(owner metav1.Object, controller func() controllers.Controller) bool {
	v.checked("rejections by quotas and admission")
	e := v.lastEvent(owner, failedCreate)
	return e != nil && v.plans(controller(), controllers.Create) && v.refusal(e)
}

// plans reports whether the controller wants such a change for the visit's object.
func (v visit) plans(c controllers.Controller, verb controllers.Verb) bool {
	return slices.ContainsFunc(c.Plan(v.View, v.key, v.Now).Changes, func(ch controllers.Change) bool { return ch.Verb == verb })
}

// refusal adds a finding for an Event about a rejected object. It returns false if e is nil.
func (v visit) refusal(e *corev1.Event) bool {
	if e != nil {
		v.refused(strings.TrimPrefix(e.Message, "Error creating: "), problem.OfEvent(e))
	}
	return e != nil
}

func (v visit) refused(message string, reason problem.Reason) {
	command := ""
	if name := quotaName.FindStringSubmatch(message); name != nil {
		v = v.at("resourcequotas", v.key.Namespace, name[1])
		if quota, _ := read[*corev1.ResourceQuota](v); quota != nil {
			command = v.kubectl("describe")
		}
	}
	v.fail(message, adviceForProblem(reason, message, refusalAdvice), command)
}
