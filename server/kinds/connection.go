package kinds

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// optionsOf constrains a type to a pointer to an options struct. Discovery lists that struct as the type of a connection.
type optionsOf[T any] interface {
	*T
	runtime.Object
}

// connection returns a subresource to which a client upgrades its connection. It allows GET as well as POST, because
// browsers can upgrade only a GET.
func connection[T any, P optionsOf[T]](kind string) Subresource {
	options := func() runtime.Object { return P(new(T)) }
	return Subresource{GVK: corev1.SchemeGroupVersion.WithKind(kind), New: options, Options: options,
		Connect: []string{"create", "get"}}
}

// proxied returns a subresource that forwards requests with any method, for all paths below it.
func proxied[T any, P optionsOf[T]](kind string) Subresource {
	s := connection[T, P](kind)
	s.Connect = []string{"create", "delete", "get", "patch", "update"}
	s.Beneath = true
	return s
}
