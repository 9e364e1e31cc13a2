package kinds

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds/podspec"
	"github.com/holt-project/holt/server/kinds/warnings"
)

func deployment() *Kind {
	gvk := appsv1.SchemeGroupVersion.WithKind("Deployment")
	newBody := func() fsm.Value { return &appsv1.Deployment{} }
	return &Kind{
		GVK:      gvk,
		Resource: "deployments", Singular: "deployment", ShortNames: []string{"deploy"}, Categories: []string{"all"},
		Namespaced: true,
		New:        newBody,
		NewList:    func() runtime.Object { return &appsv1.DeploymentList{} },
		Default:    defaultDeployment,
		Indexes:    sleepIndex(func(obj fsm.Value) *corev1.PodTemplateSpec { return &obj.(*appsv1.Deployment).Spec.Template }),
		Prepare: preparer[*appsv1.Deployment]{
			spec:       deploymentGenerationFields,
			initStatus: func(d *appsv1.Deployment) { d.Status = appsv1.DeploymentStatus{} },
			keepStatus: func(d, old *appsv1.Deployment) { d.Status = old.Status },
		}.prepare,
		Warnings: warn(warnings.Deployment),
		Validate: validateDeployment,
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return apivalidation.ValidateImmutableField(obj.(*appsv1.Deployment).Spec.Selector,
				old.(*appsv1.Deployment).Spec.Selector, field.NewPath("spec", "selector"))
		},
		Subresources: map[string]Subresource{
			"status": deploymentStatus(gvk, newBody),
			"scale": scaleSubresource(func(obj fsm.Value) scalable {
				d := obj.(*appsv1.Deployment)
				return scalable{replicas: &d.Spec.Replicas, current: d.Status.Replicas, selector: d.Spec.Selector}
			}),
		},
		Columns: append([]metav1.TableColumnDefinition{
			column("Ready", "string", "Number of the pod with ready state"),
			column("Up-to-date", "string", appsv1.DeploymentStatus{}.SwaggerDoc()["updatedReplicas"]),
			column("Available", "string", appsv1.DeploymentStatus{}.SwaggerDoc()["availableReplicas"]),
			ageColumn(),
		}, templateColumns(appsv1.DeploymentSpec{}.SwaggerDoc()["selector"])...),
		Row: func(obj fsm.Value, now time.Time) []any {
			d := obj.(*appsv1.Deployment)
			return append([]any{
				fmt.Sprintf("%d/%d", d.Status.ReadyReplicas, valueOf(d.Spec.Replicas)),
				int64(d.Status.UpdatedReplicas), int64(d.Status.AvailableReplicas), age(obj, now),
			}, templateRow(&d.Spec.Template.Spec, d.Spec.Selector)...)
		},
	}
}

func defaultDeployment(obj fsm.Value) {
	spec := &obj.(*appsv1.Deployment).Spec
	setDefaultPointer(&spec.Replicas, 1)
	setDefaultPointer(&spec.RevisionHistoryLimit, 10)
	setDefaultPointer(&spec.ProgressDeadlineSeconds, 600)
	setDefault(&spec.Strategy.Type, appsv1.RollingUpdateDeploymentStrategyType)
	if spec.Strategy.Type == appsv1.RollingUpdateDeploymentStrategyType {
		setDefaultPointer(&spec.Strategy.RollingUpdate, appsv1.RollingUpdateDeployment{})
		setDefaultPointer(&spec.Strategy.RollingUpdate.MaxUnavailable, intstr.FromString("25%"))
		setDefaultPointer(&spec.Strategy.RollingUpdate.MaxSurge, intstr.FromString("25%"))
	}
	podrules.DefaultTemplate(&spec.Template.Spec)
}

func validateDeployment(obj fsm.Value) field.ErrorList {
	spec := &obj.(*appsv1.Deployment).Spec
	path := field.NewPath("spec")
	errs := nonNegative(
		count{path.Child("replicas"), valueOf(spec.Replicas)},
		count{path.Child("minReadySeconds"), spec.MinReadySeconds},
		count{path.Child("revisionHistoryLimit"), valueOf(spec.RevisionHistoryLimit)},
		count{path.Child("progressDeadlineSeconds"), valueOf(spec.ProgressDeadlineSeconds)},
	)
	errs = append(errs, validateSelector(spec.Selector, spec.Template.Labels, "deployment", path)...)
	errs = append(errs, podspec.ValidateLasting(&spec.Template, "ReplicaSet", path.Child("template"))...)
	errs = append(errs, validateStrategy(&spec.Strategy, path.Child("strategy"))...)
	if spec.ProgressDeadlineSeconds != nil && *spec.ProgressDeadlineSeconds <= spec.MinReadySeconds {
		errs = append(errs, field.Invalid(path.Child("progressDeadlineSeconds"), *spec.ProgressDeadlineSeconds,
			"must be greater than minReadySeconds"))
	}
	return errs
}

func validateStrategy(s *appsv1.DeploymentStrategy, path *field.Path) field.ErrorList {
	switch s.Type {
	case appsv1.RecreateDeploymentStrategyType:
		if s.RollingUpdate != nil {
			return field.ErrorList{field.Forbidden(path.Child("rollingUpdate"),
				"may not be specified when strategy `type` is 'Recreate'")}
		}
		return nil
	case appsv1.RollingUpdateDeploymentStrategyType:
		if s.RollingUpdate == nil {
			return field.ErrorList{field.Required(path.Child("rollingUpdate"), "this should be defaulted and never be nil")}
		}
		return validateRollingUpdate(s.RollingUpdate, path.Child("rollingUpdate"))
	}
	return oneOf(path.Child("type"), s.Type, appsv1.RecreateDeploymentStrategyType, appsv1.RollingUpdateDeploymentStrategyType)
}

func validateRollingUpdate(r *appsv1.RollingUpdateDeployment, path *field.Path) field.ErrorList {
	unavailable := path.Child("maxUnavailable")
	surge := path.Child("maxSurge")
	errs := validateIntOrPercent(r.MaxUnavailable, unavailable)
	errs = append(errs, validateIntOrPercent(r.MaxSurge, surge)...)
	if intOrPercentValue(r.MaxUnavailable) == 0 && intOrPercentValue(r.MaxSurge) == 0 {
		errs = append(errs, field.Invalid(unavailable, r.MaxUnavailable, "may not be 0 when `maxSurge` is 0"))
	}
	return append(errs, validateAtMost100Percent(r.MaxUnavailable, unavailable)...)
}

// validateAtMost100Percent rejects a percentage above 100.
func validateAtMost100Percent(value *intstr.IntOrString, path *field.Path) field.ErrorList {
	if value != nil && value.Type == intstr.String && intOrPercentValue(value) > 100 {
		return field.ErrorList{field.Invalid(path, value, "must not be greater than 100%")}
	}
	return nil
}

// validateIntOrPercent checks a number of pods or a percentage of them.
func validateIntOrPercent(value *intstr.IntOrString, path *field.Path) field.ErrorList {
	switch {
	case value == nil:
		return nil
	case value.Type == intstr.String:
		return invalid(path, *value, validation.IsValidPercent(value.StrVal))
	}
	return apivalidation.ValidateNonnegativeField(int64(value.IntVal), path)
}

// intOrPercentValue returns the number of pods or the percentage. It returns zero if the value is missing or malformed.
func intOrPercentValue(value *intstr.IntOrString) int {
	switch {
	case value == nil:
		return 0
	case value.Type == intstr.Int:
		return int(value.IntVal)
	}
	n, err := strconv.Atoi(strings.TrimSuffix(value.StrVal, "%"))
	if err != nil {
		return 0
	}
	return n
}

// deploymentGenerationFields returns the fields whose change makes a new generation: the spec, and the annotations, which its
// ReplicaSets copy. The revision annotation is left out, because the controller sets it.
func deploymentGenerationFields(d *appsv1.Deployment) any {
	annotations := maps.Clone(d.Annotations)
	delete(annotations, revisions.Annotation)
	return []any{&d.Spec, annotations}
}

// deploymentStatus returns the status subresource. Unlike in other kinds, a write of the status cannot change the labels.
func deploymentStatus(gvk schema.GroupVersionKind, newBody func() fsm.Value) Subresource {
	status := statusSubresource(gvk, newBody, takeDeploymentStatus)
	status.Meta = func(obj fsm.Value, body metav1.Object) {
		labels := obj.GetLabels()
		copyMeta(obj, body)
		obj.SetLabels(labels)
	}
	return status
}

func takeDeploymentStatus(d, body *appsv1.Deployment) field.ErrorList {
	collisions := valueOf(d.Status.CollisionCount)
	d.Status = body.Status
	s := &d.Status
	path := field.NewPath("status")
	errs := apivalidation.ValidateNonnegativeField(s.ObservedGeneration, path.Child("observedGeneration"))
	errs = append(errs, nonNegative(
		count{path.Child("replicas"), s.Replicas}, count{path.Child("updatedReplicas"), s.UpdatedReplicas},
		count{path.Child("readyReplicas"), s.ReadyReplicas}, count{path.Child("availableReplicas"), s.AvailableReplicas},
		count{path.Child("unavailableReplicas"), s.UnavailableReplicas},
		count{path.Child("terminatingReplicas"), valueOf(s.TerminatingReplicas)},
	)...)
	errs = append(errs, validateCollisions(s.CollisionCount, collisions, path.Child("collisionCount"))...)
	errs = append(errs, atMost(s.Replicas, "cannot be greater than status.replicas",
		count{path.Child("updatedReplicas"), s.UpdatedReplicas}, count{path.Child("readyReplicas"), s.ReadyReplicas},
		count{path.Child("availableReplicas"), s.AvailableReplicas})...)
	return append(errs, atMost(s.ReadyReplicas, "cannot be greater than readyReplicas",
		count{path.Child("availableReplicas"), s.AvailableReplicas})...)
}
