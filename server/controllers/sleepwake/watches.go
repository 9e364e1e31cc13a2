package sleepwake

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/sleeping"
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

// ownerIfAsleep follows the ReplicaSets of a sleeping Deployment, because they have its guard's verdict and its number of pods.
func ownerIfAsleep(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	for _, key := range controllers.ControllerOf("Deployment", sleeping.Deployments)(v, o) {
		if owner, exists := v.Get(key); exists && appsleep.IsAsleep(owner.Value) {
			keys = append(keys, key)
		}
	}
	return keys
}

func appsInNamespace(v fsm.View, o *fsm.Object) []fsm.Key {
	return keysOf(sleeping.InNamespace(v, o.Namespace))
}

func appsCalledByServers(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	for _, service := range calledServices(o.Value) {
		keys = append(keys, keysOf(sleeping.InNamespace(v, service.Namespace))...)
	}
	return keys
}

func allApps(v fsm.View, _ *fsm.Object) (keys []fsm.Key) {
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
