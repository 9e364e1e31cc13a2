package sitefeed

import (
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
)

// IngressSource selects Holt's own Ingresses and the Secrets that they name.
func IngressSource() Source {
	return Source{Resources: []string{ingress.Resource, ingress.ClassResource}, Select: func(v fsm.View, add Add) {
		for _, in := range Ingresses(v) {
			add(fsm.Key{Resource: ingress.Resource, Namespace: in.Namespace, Name: in.Name}, feed.Whole)
			for name, use := range ingress.Secrets(in) {
				add(fsm.Key{Resource: "secrets", Namespace: in.Namespace, Name: name}, use)
			}
		}
	}}
}

// IngressClasses returns all classes.
func IngressClasses(v fsm.View) ingress.Classes {
	var classes ingress.Classes
	for o := range v.List(ingress.ClassResource, "") {
		classes = append(classes, o.Value.(*networkingv1.IngressClass))
	}
	return classes
}

// Ingresses returns the Ingresses that Holt serves.
func Ingresses(v fsm.View) []*networkingv1.Ingress {
	classes := IngressClasses(v)
	var own []*networkingv1.Ingress
	for o := range v.List(ingress.Resource, "") {
		if in := o.Value.(*networkingv1.Ingress); classes.Serves(in) {
			own = append(own, in)
		}
	}
	return own
}

// IngressTLS returns the entries under spec.tls of the Ingresses that Holt serves.
func IngressTLS(v fsm.View) []ingress.TLS { return ingress.TLSOf(Ingresses(v)) }

// CAs reads trusted certificates from the view's Secrets.
func CAs(v fsm.View) ingress.CAs {
	return func(namespace, name string) string { return ingress.CAsOf(Secret(v, namespace, name)) }
}
