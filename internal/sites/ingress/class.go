package ingress

import (
	"cmp"

	networkingv1 "k8s.io/api/networking/v1"
)

const (
	// Class is the name of the built-in IngressClass.
	Class = "holt"
	// Controller is spec.controller of every class whose Ingresses Holt serves.
	Controller = "holt.dev/ingress"

	// Resource and ClassResource are the names in the store and in the feed.
	Resource      = "ingresses.networking.k8s.io"
	ClassResource = "ingressclasses.networking.k8s.io"

	classAnnotation = "kubernetes.io/ingress.class"
)

// ClassOf returns the class that an Ingress asks for, or "".
func ClassOf(in *networkingv1.Ingress) string {
	if in.Spec.IngressClassName != nil {
		return *in.Spec.IngressClassName
	}
	return in.Annotations[classAnnotation]
}

// IsDefault reports whether the class is marked as the default.
func IsDefault(c *networkingv1.IngressClass) bool {
	return c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
}

// Classes are all classes of a cluster.
type Classes []*networkingv1.IngressClass

// Serves reports whether Holt serves the Ingress. Holt serves an Ingress without a class if there is a default class and
// all default classes belong to Holt.
func (all Classes) Serves(in *networkingv1.Ingress) bool {
	name := ClassOf(in)
	found := false
	for _, c := range all {
		if c.Name == name || name == "" && IsDefault(c) {
			if c.Spec.Controller != Controller {
				return false
			}
			found = true
		}
	}
	return found
}

// compareAge puts the oldest first. Ties within the same second are broken by name.
func compareAge(a, b *networkingv1.Ingress) int {
	return cmp.Or(cmp.Compare(a.CreationTimestamp.Unix(), b.CreationTimestamp.Unix()),
		cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}
