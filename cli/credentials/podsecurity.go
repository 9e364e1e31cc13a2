package credentials

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	podsecurity "k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"

	"github.com/holt-project/holt/internal/client"
)

// maxViolations is how many workloads an error lists.
const maxViolations = 10

var (
	serviceAccounts = corev1.SchemeGroupVersion.WithResource("serviceaccounts")
	accessReviews   = authorizationv1.SchemeGroupVersion.WithResource("subjectaccessreviews")

	// workloadResources are pods, and the objects that create pods.
	workloadResources = []schema.GroupVersionResource{
		appsv1.SchemeGroupVersion.WithResource("deployments"),
		appsv1.SchemeGroupVersion.WithResource("statefulsets"),
		appsv1.SchemeGroupVersion.WithResource("daemonsets"),
		appsv1.SchemeGroupVersion.WithResource("replicasets"),
		batchv1.SchemeGroupVersion.WithResource("cronjobs"),
		batchv1.SchemeGroupVersion.WithResource("jobs"),
		corev1.SchemeGroupVersion.WithResource("replicationcontrollers"),
		corev1.SchemeGroupVersion.WithResource("pods"),
	}
)

// workload has the fields of any of the workloadResources that say which pods it runs.
type workload struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		corev1.PodSpec `json:",inline"`
		Replicas       *int32                   `json:"replicas"`
		Template       *corev1.PodTemplateSpec  `json:"template"`
		JobTemplate    *batchv1.JobTemplateSpec `json:"jobTemplate"`
	} `json:"spec"`
	Status struct {
		Phase      corev1.PodPhase    `json:"phase"`
		Conditions []metav1.Condition `json:"conditions"`
	} `json:"status"`
}

func (w *workload) pod() *corev1.PodTemplateSpec {
	switch {
	case w.Spec.JobTemplate != nil:
		return &w.Spec.JobTemplate.Spec.Template
	case w.Spec.Template != nil:
		return w.Spec.Template
	}
	return &corev1.PodTemplateSpec{ObjectMeta: w.ObjectMeta, Spec: w.Spec.PodSpec}
}

// isHistory reports whether the object is a finished pod or Job, or the ReplicaSet of an earlier revision.
func (w *workload) isHistory() bool {
	for _, condition := range w.Status.Conditions {
		isFinal := condition.Type == string(batchv1.JobComplete) || condition.Type == string(batchv1.JobFailed)
		if isFinal && condition.Status == metav1.ConditionTrue {
			return true
		}
	}
	owner := metav1.GetControllerOfNoCopy(w)
	isOldRevision := owner != nil && owner.Kind == "Deployment" && w.Spec.Replicas != nil && *w.Spec.Replicas == 0
	return isOldRevision || w.Status.Phase == corev1.PodSucceeded || w.Status.Phase == corev1.PodFailed
}

// checkWorkloads fails if the level baseline would reject a pod of the namespace. It looks at templates too, because a
// CronJob or a sleeping app may have no pod at the moment.
func checkWorkloads(ctx context.Context, c *client.Client, namespace *corev1.Namespace) error {
	checks, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	if err != nil {
		return err
	}
	// The namespace may already name a version of the standard. Like admission, use the latest one instead of an invalid one.
	latest := podsecurity.LevelVersion{Version: podsecurity.LatestVersion()}
	standard, _ := podsecurity.PolicyToEvaluate(withBaseline(namespace.Labels), podsecurity.Policy{Enforce: latest})

	var violations []string
	for _, resource := range workloadResources {
		workloads, err := list[workload](ctx, c, resource, namespace.Name)
		if err != nil {
			return fmt.Errorf("check the workloads of the namespace %s: %w", namespace.Name, err)
		}
		for _, w := range workloads {
			pod := w.pod()
			result := policy.AggregateCheckResults(checks.EvaluatePod(standard.Enforce, &pod.ObjectMeta, &pod.Spec))
			if !result.Allowed && !w.isHistory() {
				kind := strings.TrimSuffix(resource.Resource, "s")
				violations = append(violations, fmt.Sprintf("%s/%s: %s", kind, w.Name, result.ForbiddenReason()))
			}
		}
	}
	if len(violations) == 0 {
		return nil
	}
	if omitted := len(violations) - maxViolations; omitted > 0 {
		violations = append(violations[:maxViolations], fmt.Sprintf("and %d more", omitted))
	}
	return fmt.Errorf("only the Pod Security level baseline keeps the user from becoming root on the nodes, but workloads in the "+
		"namespace %s need more than it allows:\n  %s\nChange these workloads, or move them to another namespace.\n%s",
		namespace.Name, strings.Join(violations, "\n  "), privilegedAdvice(namespace.Name))
}

// checkServiceAccounts fails if a service account of the namespace could get around its Pod Security level. Anyone who can
// create a pod can act as any of them.
func checkServiceAccounts(ctx context.Context, c *client.Client, namespace string) error {
	accounts, err := list[corev1.ServiceAccount](ctx, c, serviceAccounts, namespace)
	if err != nil {
		return fmt.Errorf("check the service accounts of the namespace %s: %w", namespace, err)
	}
	escapes := []struct {
		description string
		request     authorizationv1.ResourceAttributes
	}{
		{"change the namespace", authorizationv1.ResourceAttributes{Verb: "patch", Resource: "namespaces", Namespace: namespace, Name: namespace}},
		{"change the namespace", authorizationv1.ResourceAttributes{Verb: "update", Resource: "namespaces", Namespace: namespace, Name: namespace}},
		{"create pods in kube-system", authorizationv1.ResourceAttributes{Verb: "create", Resource: "pods", Namespace: metav1.NamespaceSystem}},
	}
	for _, account := range accounts {
		for _, escape := range escapes {
			allowed, err := accountMay(ctx, c, &account, escape.request)
			if err != nil {
				return fmt.Errorf("check the permissions of serviceaccount/%s: %w", account.Name, err)
			}
			if allowed {
				return fmt.Errorf("the user could run a pod as serviceaccount/%s, which may %s, and so get around the Pod Security "+
					"level of the namespace %s; choose another namespace\n%s", account.Name, escape.description, namespace, privilegedAdvice(namespace))
			}
		}
	}
	return nil
}

func accountMay(ctx context.Context, c *client.Client, account *corev1.ServiceAccount, request authorizationv1.ResourceAttributes) (bool, error) {
	review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User:               "system:serviceaccount:" + account.Namespace + ":" + account.Name,
		Groups:             []string{"system:authenticated", "system:serviceaccounts", "system:serviceaccounts:" + account.Namespace},
		ResourceAttributes: &request,
	}}
	err := c.Do(ctx, client.Request{Method: http.MethodPost, Path: client.Path(accessReviews, "", "", ""), Body: review, Idempotent: true}, review)
	return review.Status.Allowed, err
}

// enforceBaseline fails if the namespace has changed since it was read, so it never overwrites someone else's level.
func enforceBaseline(ctx context.Context, c *client.Client, namespace *corev1.Namespace) error {
	namespace.Labels = withBaseline(namespace.Labels)
	return c.Update(ctx, namespaces, namespace, "")
}

func withBaseline(labels map[string]string) map[string]string {
	result := map[string]string{}
	maps.Copy(result, labels)
	result[podsecurity.EnforceLevelLabel] = string(podsecurity.LevelBaseline)
	return result
}
