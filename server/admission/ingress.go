package admission

import (
	"context"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

const (
	ingressClasses = "ingressclasses.networking.k8s.io"
	// ingressClassAnnotation is the legacy way to select a class, which predates spec.ingressClassName.
	ingressClassAnnotation = "kubernetes.io/ingress.class"
)

// DefaultIngressClass returns the step that assigns the cluster's default class, if there is one, to a new Ingress without
// a class. If there are several defaults, the newest wins, but any other default takes precedence over the built-in class.
func DefaultIngressClass() Step {
	return func(_ context.Context, a *Attributes) error {
		in, ok := a.Object.(*networkingv1.Ingress)
		if !ok || a.Operation != Create || a.Subresource != "" || in.Spec.IngressClassName != nil {
			return nil
		}
		if _, named := in.Annotations[ingressClassAnnotation]; named {
			return nil
		}
		class, ok := newestDefault[*networkingv1.IngressClass](a, ingressClasses, networkingv1.AnnotationIsDefaultIngressClass)
		if ok && class.Name == ingress.Class {
			for _, other := range sitefeed.IngressClasses(a.View) {
				if !ingress.IsDefault(other) || other.Name == ingress.Class {
					continue
				}
				if class.Name == ingress.Class || other.CreationTimestamp.After(class.CreationTimestamp.Time) {
					class = other
				}
			}
		}
		if ok {
			name := class.Name
			in.Spec.IngressClassName = &name
		}
		return nil
	}
}
