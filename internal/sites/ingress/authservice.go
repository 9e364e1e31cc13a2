package ingress

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/types"
)

// AllowAuthAnnotation is on a Service. It lists the other namespaces whose auth-url may point to the Service, or is "*" for all.
const AllowAuthAnnotation = "holt.dev/allow-auth-url"

// AuthService returns the Service of another namespace that an Ingress's auth-url points to.
func AuthService(in *networkingv1.Ingress) (name types.NamespacedName, ok bool) {
	target := strings.TrimSpace(in.Annotations[nginxPrefix+"auth-url"])
	if target == "" {
		return name, false
	}
	b, _ := backendOf(target, in.Namespace) // readExternalAuth reports the error
	if b == nil || b.Endpoints.Namespace == in.Namespace {
		return name, false
	}
	return types.NamespacedName{Namespace: b.Endpoints.Namespace, Name: b.Endpoints.Service}, true
}

// authServiceProblem explains why the Ingress's auth-url may not use a Service in another namespace, or returns "".
func authServiceProblem(in *networkingv1.Ingress, lookup Lookup) string {
	name, ok := AuthService(in)
	if !ok {
		return ""
	}
	service := lookup.Service(name.Namespace, name.Name)
	switch {
	case service == nil || service.Annotations[AllowAuthAnnotation] == "":
		return fmt.Sprintf("the Service %s is in another namespace, so it must exist and allow requests from the Ingress's namespace: kubectl annotate service -n %s %s %s=%s",
			name, name.Namespace, name.Name, AllowAuthAnnotation, in.Namespace)
	case !listsNamespace(service.Annotations[AllowAuthAnnotation], in.Namespace):
		return fmt.Sprintf("the Service %s is in another namespace, so it must allow requests from the Ingress's namespace: add %s to its annotation %s", name, in.Namespace, AllowAuthAnnotation)
	case service.Spec.Type == corev1.ServiceTypeExternalName:
		return fmt.Sprintf("the Service %s is an ExternalName, so put its external host name in the URL instead", name)
	}
	return ""
}

// checkShortName warns if the URL's host looks like the NAME.NAMESPACE of an existing Service. That form is treated as a
// public domain, because otherwise a namespace called dev could intercept the requests for all hosts under .dev.
func (s *site) checkShortName(target string, lookup Lookup) {
	u, _ := url.Parse(target) // backendOf has parsed it
	if name, namespace, _ := strings.Cut(u.Hostname(), "."); lookup.Service(namespace, name) != nil {
		s.notes.problems = append(s.notes.problems, Problem{
			Reason: AddressRefused,
			Cause:  fmt.Sprintf("the auth-url's host %s is looked up outside the cluster", u.Hostname()),
			Next:   fmt.Sprintf("to reach the Service of that name instead, write %s.svc", u.Hostname()),
		})
	}
}

func listsNamespace(value, namespace string) bool {
	names := list(value)
	return slices.Contains(names, "*") || slices.Contains(names, namespace)
}
