package sitefeed

import (
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
)

// IngressSource selects Holt's own Ingresses, their Secrets, and the Services of other namespaces that their auth-url names.
func IngressSource() Source {
	return Source{Resources: []string{ingress.Resource, ingress.ClassResource}, Select: func(v fsm.View, add Add) {
		for _, in := range Ingresses(v) {
			add(fsm.Key{Resource: ingress.Resource, Namespace: in.Namespace, Name: in.Name}, feed.Whole)
			if name, ok := ingress.AuthService(in); ok {
				add(fsm.Key{Resource: "services", Namespace: name.Namespace, Name: name.Name}, feed.Whole)
			}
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

// Lookup reads the view's trusted certificates and Services for a translation.
func Lookup(v fsm.View) ingress.Lookup {
	return ingress.Lookup{
		CAs: func(namespace, name string) string { return ingress.CAsOf(Secret(v, namespace, name)) },
		Service: func(namespace, name string) *corev1.Service {
			return get[*corev1.Service](v, fsm.Key{Resource: "services", Namespace: namespace, Name: name})
		},
	}
}
