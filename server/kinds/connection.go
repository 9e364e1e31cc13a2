package kinds

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// optionsOf is a pointer to options, which are the type of a connection in discovery.
type optionsOf[T any] interface {
	*T
	runtime.Object
}

// connection is a subresource to which a client upgrades its connection. Browsers can do so by GET alone.
func connection[T any, P optionsOf[T]](kind string) Subresource {
	options := func() runtime.Object { return P(new(T)) }
	return Subresource{GVK: corev1.SchemeGroupVersion.WithKind(kind), New: options, Options: options,
		Connect: []string{"create", "get"}}
}

// proxied is a subresource that passes on requests of all methods, and all paths below it.
func proxied[T any, P optionsOf[T]](kind string) Subresource {
	s := connection[T, P](kind)
	s.Connect = []string{"create", "delete", "get", "patch", "update"}
	s.Beneath = true
	return s
}
