package sleepwake

import (
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/appsleep"
	"github.com/holt-project/holt/server/objects/sleeping"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

func selfIfSleeper(_ fsm.View, o *fsm.Object) []fsm.Key {
	if appsleep.IsRequested(o.Value.GetAnnotations()) || appsleep.StatusOf(o.Value).Phase != "" {
		return []fsm.Key{o.Key}
	}
	return nil
}

// appsOfService also covers the apps that cannot sleep, because the Service may select their pods but not their templates.
func appsOfService(v fsm.View, o *fsm.Object) []fsm.Key {
	keys := keysOf(sleeping.Behind(v, o.Value.(*corev1.Service)))
	for _, app := range sleeping.InNamespace(v, o.Namespace) {
		if app.Status.Phase == appsleep.CannotSleep {
			keys = append(keys, app.Key)
		}
	}
	return keys
}

func appsOfForeignIngress(v fsm.View, o *fsm.Object) []fsm.Key {
	if sitefeed.IngressClasses(v).Serves(o.Value.(*networkingv1.Ingress)) {
		return nil
	}
	return keysOf(sleeping.InNamespace(v, o.Namespace))
}

func appsCalledByServers(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	for _, service := range calledServices(o.Value) {
		keys = append(keys, keysOf(sleeping.InNamespace(v, service.Namespace))...)
	}
	return keys
}

func allIfOlderNode(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	if !isOlder(o.Value.(*corev1.Node)) {
		return nil
	}
	for namespace := range v.List("namespaces", "") {
		keys = append(keys, keysOf(sleeping.InNamespace(v, namespace.Name))...)
	}
	return keys
}

func keysOf(apps []sleeping.App) (keys []fsm.Key) {
	for _, app := range apps {
		keys = append(keys, app.Key)
	}
	return keys
}
