package kinds

import (
	"net/url"
	"slices"
	"strings"
	"time"

	registrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/expression"
)

// admissionKind fills in the fields that all kinds of admissionregistration.k8s.io have in common.
func admissionKind(kind, resource string, k *Kind) *Kind {
	k.GVK = registrationv1.SchemeGroupVersion.WithKind(kind)
	k.Resource = resource
	k.Singular = strings.ToLower(kind)
	k.Categories = []string{"api-extensions"}
	k.RequiresResourceVersion = true
	return k
}

func mutatingWebhookConfiguration() *Kind {
	return webhookConfiguration("MutatingWebhookConfiguration", &Kind{
		New:     func() fsm.Value { return &registrationv1.MutatingWebhookConfiguration{} },
		NewList: func() runtime.Object { return &registrationv1.MutatingWebhookConfigurationList{} },
		Default: func(obj fsm.Value) {
			hooks := obj.(*registrationv1.MutatingWebhookConfiguration).Webhooks
			for i := range hooks {
				defaultAdmissionWebhook(&hooks[i])
			}
		},
	})
}

func validatingWebhookConfiguration() *Kind {
	return webhookConfiguration("ValidatingWebhookConfiguration", &Kind{
		New:     func() fsm.Value { return &registrationv1.ValidatingWebhookConfiguration{} },
		NewList: func() runtime.Object { return &registrationv1.ValidatingWebhookConfigurationList{} },
		Default: func(obj fsm.Value) {
			for i, d := range AdmissionWebhooks(obj) {
				defaultAdmissionWebhook(&d) // d shares its rules and its service with h
				h := &obj.(*registrationv1.ValidatingWebhookConfiguration).Webhooks[i]
				h.FailurePolicy = d.FailurePolicy
				h.MatchPolicy = d.MatchPolicy
				h.TimeoutSeconds = d.TimeoutSeconds
				h.NamespaceSelector = d.NamespaceSelector
				h.ObjectSelector = d.ObjectSelector
			}
		},
	})
}

func webhookConfiguration(kind string, k *Kind) *Kind {
	k.Prepare = preparer[fsm.Value]{spec: func(obj fsm.Value) any { return AdmissionWebhooks(obj) }}.prepare
	k.Validate = func(obj fsm.Value) (errs field.ErrorList) {
		names := sets.New[string]()
		for i, h := range AdmissionWebhooks(obj) {
			path := field.NewPath("webhooks").Index(i)
			errs = append(errs, validateAdmissionWebhook(&h, path)...)
			errs = append(errs, firstUse(names, path.Child("name"), h.Name)...)
		}
		return errs
	}
	k.Columns = []metav1.TableColumnDefinition{column("Webhooks", "integer", "The number of webhooks in this configuration."), ageColumn()}
	k.Row = func(obj fsm.Value, now time.Time) []any {
		return []any{int64(len(AdmissionWebhooks(obj))), age(obj, now)}
	}
	return admissionKind(kind, strings.ToLower(kind)+"s", k)
}

// AdmissionWebhooks returns the webhooks of either kind of configuration. A validating webhook has the fields of a
// mutating webhook, except the reinvocation policy.
func AdmissionWebhooks(configuration fsm.Value) []registrationv1.MutatingWebhook {
	if c, ok := configuration.(*registrationv1.MutatingWebhookConfiguration); ok {
		return c.Webhooks
	}
	var hooks []registrationv1.MutatingWebhook
	for _, h := range configuration.(*registrationv1.ValidatingWebhookConfiguration).Webhooks {
		hooks = append(hooks, registrationv1.MutatingWebhook{Name: h.Name, ClientConfig: h.ClientConfig, Rules: h.Rules,
			FailurePolicy: h.FailurePolicy, MatchPolicy: h.MatchPolicy, NamespaceSelector: h.NamespaceSelector,
			ObjectSelector: h.ObjectSelector, SideEffects: h.SideEffects, TimeoutSeconds: h.TimeoutSeconds,
			AdmissionReviewVersions: h.AdmissionReviewVersions, MatchConditions: h.MatchConditions})
	}
	return hooks
}

// AdmissionReviewVersion returns the first of a webhook's versions that Holt supports, or "".
func AdmissionReviewVersion(versions []string) string {
	if i := slices.IndexFunc(versions, func(v string) bool { return v == "v1" || v == "v1beta1" }); i >= 0 {
		return versions[i]
	}
	return ""
}

func defaultAdmissionWebhook(h *registrationv1.MutatingWebhook) {
	setDefaultPointer(&h.FailurePolicy, registrationv1.Fail)
	setDefaultPointer(&h.MatchPolicy, registrationv1.Equivalent)
	setDefaultPointer(&h.NamespaceSelector, metav1.LabelSelector{})
	setDefaultPointer(&h.ObjectSelector, metav1.LabelSelector{})
	setDefaultPointer(&h.TimeoutSeconds, 10)
	setDefaultPointer(&h.ReinvocationPolicy, registrationv1.NeverReinvocationPolicy)
	if s := h.ClientConfig.Service; s != nil {
		setDefaultPointer(&s.Port, 443)
	}
	for i := range h.Rules {
		setDefaultPointer(&h.Rules[i].Scope, registrationv1.AllScopes)
	}
}

func validateAdmissionWebhook(h *registrationv1.MutatingWebhook, path *field.Path) field.ErrorList {
	errs := slices.Concat(
		validation.IsFullyQualifiedName(path.Child("name"), h.Name),
		validateAdmissionFailurePolicy(h.FailurePolicy, path),
		validateMatchResources(&registrationv1.MatchResources{MatchPolicy: h.MatchPolicy, NamespaceSelector: h.NamespaceSelector,
			ObjectSelector: h.ObjectSelector}, path, admissionOperations),
		requiredChoice(path.Child("sideEffects"), h.SideEffects, registrationv1.SideEffectClassNone, registrationv1.SideEffectClassNoneOnDryRun),
		validateAdmissionClient(h.ClientConfig, path.Child("clientConfig")),
		validateAdmissionVersions(h.AdmissionReviewVersions, path.Child("admissionReviewVersions")))
	for i, r := range h.Rules {
		errs = append(errs, validateAdmissionRule(r, path.Child("rules").Index(i), admissionOperations)...)
	}
	if t := h.TimeoutSeconds; t != nil && (*t < 1 || *t > 30) {
		errs = append(errs, field.Invalid(path.Child("timeoutSeconds"), *t, "the timeout value must be between 1 and 30 seconds"))
	}
	if h.ReinvocationPolicy != nil {
		errs = append(errs, validateReinvocation(h.ReinvocationPolicy, path)...)
	}
	if len(h.MatchConditions) > 0 {
		errs = append(errs, validateMatchConditions(expression.NewCompiler(expression.Scope{}), h.MatchConditions, path)...)
	}
	return errs
}

func validateAdmissionVersions(versions []string, path *field.Path) (errs field.ErrorList) {
	if len(versions) == 0 {
		return field.ErrorList{field.Required(path, "must specify one of v1, v1beta1")}
	}
	seen := sets.New[string]()
	for i, v := range versions {
		errs = append(errs, firstUse(seen, path.Index(i), v)...)
		errs = append(errs, invalid(path.Index(i), v, validation.IsDNS1035Label(v))...)
	}
	if AdmissionReviewVersion(versions) == "" {
		errs = append(errs, field.Invalid(path, versions, "must include at least one of v1, v1beta1"))
	}
	return errs
}

func validateAdmissionClient(c registrationv1.WebhookClientConfig, path *field.Path) (errs field.ErrorList) {
	switch {
	case (c.URL == nil) == (c.Service == nil):
		return field.ErrorList{field.Required(path, "exactly one of url or service is required")}
	case c.URL != nil:
		return invalid(path.Child("url"), *c.URL, admissionURLErrors(*c.URL))
	}
	s := c.Service
	path = path.Child("service")
	if s.Name == "" {
		errs = append(errs, field.Required(path.Child("name"), "service name is required"))
	}
	if s.Namespace == "" {
		errs = append(errs, field.Required(path.Child("namespace"), "service namespace is required"))
	}
	if s.Port != nil {
		errs = append(errs, invalid(path.Child("port"), *s.Port, validation.IsValidPortNum(int(*s.Port)))...)
	}
	if s.Path == nil || *s.Path == "" || *s.Path == "/" {
		return errs
	}
	rest, ok := strings.CutPrefix(*s.Path, "/")
	if !ok {
		return append(errs, field.Invalid(path.Child("path"), *s.Path, "must start with a '/'"))
	}
	for segment := range strings.SplitSeq(strings.TrimSuffix(rest, "/"), "/") {
		if messages := validation.IsDNS1123Subdomain(segment); len(messages) > 0 {
			return append(errs, field.Invalid(path.Child("path"), *s.Path, "segment '"+segment+"': "+messages[0]))
		}
	}
	return errs
}

func admissionURLErrors(text string) []string {
	const form = "; desired format: https://host[/path]"
	switch u, err := url.Parse(text); {
	case err != nil:
		return []string{"url must be a valid URL: " + err.Error() + form}
	case u.Scheme != "https":
		return []string{"'https' is the only allowed URL scheme" + form}
	case u.Host == "":
		return []string{"host must be specified" + form}
	case u.User != nil:
		return []string{"user information is not permitted in the URL"}
	case u.Fragment != "":
		return []string{"fragments are not permitted in the URL"}
	case u.RawQuery != "":
		return []string{"query parameters are not permitted in the URL"}
	}
	return nil
}
