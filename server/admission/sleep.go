package admission

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/server/objects/sleeping"
)

// Sleep rejects a request to sleep that can never work. What depends on other objects, such as a missing Service, appears in the
// workload's condition instead, because objects may be created in any order.
func Sleep(_ context.Context, a *Attributes) error {
	if a.Object == nil || a.Subresource != "" {
		return nil
	}
	warnAboutMistypedSleep(a)
	invalid := checkSleep(a.Object)
	if invalid == nil {
		return nil
	}
	if a.Old != nil && equality.Semantic.DeepEqual(checkSleep(a.Old), invalid) { // an older release may have stored it
		return nil
	}
	return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), name(a), field.ErrorList{invalid})
}

// warnAboutMistypedSleep warns about a workload's annotations and labels that look like a request to sleep, but are not one.
func warnAboutMistypedSleep(a *Attributes) {
	if _, canSleep := sleeping.AppOf(&fsm.Object{Value: a.Object}); !canSleep {
		return
	}
	isAboutSleep := func(key string) bool { return strings.HasPrefix(strings.ToLower(key), "holt.dev/sleep") }
	for _, key := range slices.Sorted(maps.Keys(a.Object.GetAnnotations())) {
		if isAboutSleep(key) && key != appsleep.Annotation {
			a.Warn(fmt.Sprintf("the annotation %s has no effect; did you mean %s?", key, appsleep.Annotation))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(a.Object.GetLabels())) {
		if isAboutSleep(key) {
			a.Warn(fmt.Sprintf("the label %s has no effect; to let the app sleep, set the annotation %s", key, appsleep.Annotation))
		}
	}
}

// checkSleep ignores ReplicaSets and ControllerRevisions, which get copies of their owner's annotations.
func checkSleep(obj fsm.Value) *field.Error {
	path := field.NewPath("metadata", "annotations").Key(appsleep.Annotation)
	value, isRequested := obj.GetAnnotations()[appsleep.Annotation]
	switch obj.(type) {
	case *appsv1.DaemonSet, *batchv1.Job, *batchv1.CronJob, *corev1.ReplicationController, *corev1.Service, *networkingv1.Ingress:
		if isRequested {
			return field.Forbidden(path, "only a Deployment or a StatefulSet can sleep; annotate that instead")
		}
	}
	app, canSleep := sleeping.AppOf(&fsm.Object{Value: obj})
	switch {
	case !canSleep:
		return nil
	case appsleep.IsRequested(app.Template.Annotations) && !isRequested:
		inTemplate := field.NewPath("spec", "template", "metadata", "annotations").Key(appsleep.Annotation)
		return field.Forbidden(inTemplate, "has no effect in the pod template; move it to the workload's own metadata")
	case !isRequested:
		return nil
	}
	if _, err := appsleep.ParseAfter(value); err != nil {
		return field.Invalid(path, field.OmitValueType{}, err.Error())
	}
	if err := sleeping.CheckTemplate(app.Template); err != nil {
		return field.Forbidden(path, "this workload cannot sleep: "+err.Error())
	}
	return nil
}
