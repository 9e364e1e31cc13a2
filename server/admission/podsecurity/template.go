package podsecurity

import (
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

// template returns the metadata and spec of an object's pod template, or nil if it has none.
func template(obj fsm.Value) (*metav1.ObjectMeta, *corev1.PodSpec) {
	var t *corev1.PodTemplateSpec
	switch obj := obj.(type) {
	case *corev1.PodTemplate:
		t = &obj.Template
	case *corev1.ReplicationController:
		t = obj.Spec.Template
	case *appsv1.ReplicaSet:
		t = &obj.Spec.Template
	case *appsv1.Deployment:
		t = &obj.Spec.Template
	case *appsv1.DaemonSet:
		t = &obj.Spec.Template
	case *appsv1.StatefulSet:
		t = &obj.Spec.Template
	case *batchv1.Job:
		t = &obj.Spec.Template
	case *batchv1.CronJob:
		t = &obj.Spec.JobTemplate.Spec.Template
	}
	if t == nil {
		return nil, nil
	}
	return &t.ObjectMeta, &t.Spec
}
