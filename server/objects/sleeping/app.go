package sleeping

import (
	"errors"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/owners"
)

// The resources of the workloads that can sleep.
const (
	Deployments  = "deployments.apps"
	StatefulSets = "statefulsets.apps"
)

// App is a Deployment or a StatefulSet. It shares its memory with the store.
type App struct {
	*fsm.Object
	Template *corev1.PodTemplateSpec
	Replicas int32
	Status   appsleep.Status
	// HasChanged is set if the workload's controller has not acted on its current spec. It does not while the app is asleep.
	HasChanged bool
}

// AppOf returns false if the object is of a kind that cannot sleep.
func AppOf(o *fsm.Object) (App, bool) {
	app := App{Object: o, Status: appsleep.StatusOf(o.Value)}
	switch w := o.Value.(type) {
	case *appsv1.Deployment:
		app.Template = &w.Spec.Template
		app.Replicas = ptr.Deref(w.Spec.Replicas, 1)
		app.HasChanged = w.Status.ObservedGeneration < w.Generation
	case *appsv1.StatefulSet:
		app.Template = &w.Spec.Template
		app.Replicas = ptr.Deref(w.Spec.Replicas, 1)
		app.HasChanged = w.Status.ObservedGeneration < w.Generation
	default:
		return App{}, false
	}
	return app, true
}

// IsOff reports whether a person has stopped the app, so that no client may wake it.
func (a App) IsOff() bool { return a.Replicas == 0 || a.Value.GetDeletionTimestamp() != nil }

// InNamespace returns the apps of a namespace that ask to sleep, or still have a sleep status.
func InNamespace(v fsm.View, namespace string) []App { return indexed(v, namespace) }

func indexed(v fsm.View, value string) (apps []App) {
	for _, resource := range []string{Deployments, StatefulSets} {
		for o := range v.ByIndex(resource, kinds.BySleep, value) {
			app, _ := AppOf(o)
			apps = append(apps, app)
		}
	}
	return apps
}

// Pods returns the app's pods, including those that are terminating.
func (a App) Pods(v fsm.View) []*corev1.Pod { return owners.Pods(v, a.Value) }

// CheckTemplate fails if clients can reach the template's pods without any Service.
func CheckTemplate(t *corev1.PodTemplateSpec) error {
	if t.Spec.HostNetwork {
		return errors.New("its pods use hostNetwork, so Holt does not see their connections; use a Service instead")
	}
	for c := range podrules.ContainersAndSidecars(&t.Spec) {
		for _, port := range c.Ports {
			if port.HostPort != 0 {
				return fmt.Errorf("a connection to its hostPort %d could not wake it; use a Service of the type LoadBalancer instead", port.HostPort)
			}
		}
	}
	return nil
}
