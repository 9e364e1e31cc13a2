package kinds

import (
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds/warnings"
)

func statefulSet() *Kind {
	gvk := appsv1.SchemeGroupVersion.WithKind("StatefulSet")
	newBody := func() fsm.Value { return &appsv1.StatefulSet{} }
	return &Kind{
		GVK:      gvk,
		Resource: "statefulsets", Singular: "statefulset", ShortNames: []string{"sts"}, Categories: []string{"all"},
		Namespaced: true,
		New:        newBody,
		NewList:    func() runtime.Object { return &appsv1.StatefulSetList{} },
		Default:    defaultStatefulSet,
		Restore:    setClaimTemplateTypes,
		Indexes:    sleepIndex(func(obj fsm.Value) *corev1.PodTemplateSpec { return &obj.(*appsv1.StatefulSet).Spec.Template }),
		Prepare: preparer[*appsv1.StatefulSet]{
			spec:       func(s *appsv1.StatefulSet) any { return &s.Spec },
			initStatus: func(s *appsv1.StatefulSet) { s.Status = appsv1.StatefulSetStatus{} },
			keepStatus: func(s, old *appsv1.StatefulSet) { s.Status = old.Status },
		}.prepare,
		Warnings:       warn(warnings.StatefulSet),
		Validate:       validateStatefulSet,
		ValidateUpdate: validateStatefulSetUpdate,
		ValidateName:   apivalidation.NameIsDNSLabel,
		Subresources: map[string]Subresource{
			"status": statusSubresource(gvk, newBody, takeStatefulSetStatus),
			"scale": scaleSubresource(func(obj fsm.Value) scalable {
				s := obj.(*appsv1.StatefulSet)
				return scalable{replicas: &s.Spec.Replicas, current: s.Status.Replicas, selector: s.Spec.Selector}
			}),
		},
		Columns: []metav1.TableColumnDefinition{
			column("Ready", "string", "Number of the pod with ready state"),
			ageColumn(),
			wide("Containers", "string", "Names of each container in the template."),
			wide("Images", "string", "Images referenced by each container in the template."),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			s := obj.(*appsv1.StatefulSet)
			ready := fmt.Sprintf("%d/%d", s.Status.ReadyReplicas, valueOf(s.Spec.Replicas))
			return append([]any{ready, age(obj, now)}, containerRow(&s.Spec.Template.Spec)...)
		},
	}
}

func defaultStatefulSet(obj fsm.Value) {
	spec := &obj.(*appsv1.StatefulSet).Spec
	setDefault(&spec.PodManagementPolicy, appsv1.OrderedReadyPodManagement)
	if spec.UpdateStrategy.Type == "" {
		spec.UpdateStrategy.Type = appsv1.RollingUpdateStatefulSetStrategyType
		setDefaultPointer(&spec.UpdateStrategy.RollingUpdate, appsv1.RollingUpdateStatefulSetStrategy{})
	}
	if r := spec.UpdateStrategy.RollingUpdate; r != nil && spec.UpdateStrategy.Type == appsv1.RollingUpdateStatefulSetStrategyType {
		setDefaultPointer(&r.Partition, 0)
		setDefaultPointer(&r.MaxUnavailable, intstr.FromInt32(1))
	}
	setDefaultPointer(&spec.PersistentVolumeClaimRetentionPolicy, appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{})
	setDefault(&spec.PersistentVolumeClaimRetentionPolicy.WhenDeleted, appsv1.RetainPersistentVolumeClaimRetentionPolicyType)
	setDefault(&spec.PersistentVolumeClaimRetentionPolicy.WhenScaled, appsv1.RetainPersistentVolumeClaimRetentionPolicyType)
	setDefaultPointer(&spec.Replicas, 1)
	setDefaultPointer(&spec.RevisionHistoryLimit, 10)
	podrules.DefaultTemplate(&spec.Template.Spec)
	for i := range spec.VolumeClaimTemplates {
		podrules.DefaultClaim(&spec.VolumeClaimTemplates[i].Spec)
		setDefault(&spec.VolumeClaimTemplates[i].Status.Phase, corev1.ClaimPending)
	}
	setClaimTemplateTypes(obj)
}

// setClaimTemplateTypes sets the apiVersion and kind of the claim templates. Users write these fields and protobuf drops them, so an
// applied manifest would always differ from the stored object.
func setClaimTemplateTypes(obj fsm.Value) {
	templates := obj.(*appsv1.StatefulSet).Spec.VolumeClaimTemplates
	for i := range templates {
		templates[i].TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "PersistentVolumeClaim"}
	}
}
