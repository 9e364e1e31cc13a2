package replicaset

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
)

// kind describes ReplicaSets or ReplicationControllers. A plan sees both as ReplicaSets.
type kind struct {
	name, resource string
	gvk            schema.GroupVersionKind
	// read returns a stored object as a ReplicaSet. The result shares memory with the store and must not be modified.
	read func(fsm.Value) *appsv1.ReplicaSet
	// withStatus returns a copy of a stored object with the given status.
	withStatus func(fsm.Value, *appsv1.ReplicaSetStatus) fsm.Value
	// countsTerminating is true if the status has the field terminatingReplicas.
	countsTerminating bool
}

var replicaSets = &kind{
	name: "replicaset-controller", resource: "replicasets.apps", countsTerminating: true,
	gvk:  appsv1.SchemeGroupVersion.WithKind("ReplicaSet"),
	read: func(obj fsm.Value) *appsv1.ReplicaSet { return obj.(*appsv1.ReplicaSet) },
	withStatus: func(obj fsm.Value, s *appsv1.ReplicaSetStatus) fsm.Value {
		rs := obj.(*appsv1.ReplicaSet).DeepCopy()
		rs.Status = *s
		return rs
	},
}

var replicationControllers = &kind{
	name: "replication-controller", resource: "replicationcontrollers",
	gvk:  corev1.SchemeGroupVersion.WithKind("ReplicationController"),
	read: func(obj fsm.Value) *appsv1.ReplicaSet { return asReplicaSet(obj.(*corev1.ReplicationController)) },
	withStatus: func(obj fsm.Value, s *appsv1.ReplicaSetStatus) fsm.Value {
		rc := obj.(*corev1.ReplicationController).DeepCopy()
		rc.Status = controllerStatus(s)
		return rc
	},
}

// asReplicaSet converts a ReplicationController to a ReplicaSet.
func asReplicaSet(rc *corev1.ReplicationController) *appsv1.ReplicaSet {
	rs := &appsv1.ReplicaSet{ObjectMeta: rc.ObjectMeta, Spec: appsv1.ReplicaSetSpec{
		Replicas: rc.Spec.Replicas, MinReadySeconds: rc.Spec.MinReadySeconds,
		Selector: &metav1.LabelSelector{MatchLabels: rc.Spec.Selector},
	}}
	if rc.Spec.Template != nil {
		rs.Spec.Template = *rc.Spec.Template
	}
	s := &rc.Status
	rs.Status = appsv1.ReplicaSetStatus{Replicas: s.Replicas, FullyLabeledReplicas: s.FullyLabeledReplicas,
		ReadyReplicas: s.ReadyReplicas, AvailableReplicas: s.AvailableReplicas, ObservedGeneration: s.ObservedGeneration}
	for _, c := range s.Conditions {
		rs.Status.Conditions = append(rs.Status.Conditions, appsv1.ReplicaSetCondition{Type: appsv1.ReplicaSetConditionType(c.Type),
			Status: c.Status, LastTransitionTime: c.LastTransitionTime, Reason: c.Reason, Message: c.Message})
	}
	return rs
}

func controllerStatus(s *appsv1.ReplicaSetStatus) corev1.ReplicationControllerStatus {
	out := corev1.ReplicationControllerStatus{Replicas: s.Replicas, FullyLabeledReplicas: s.FullyLabeledReplicas,
		ReadyReplicas: s.ReadyReplicas, AvailableReplicas: s.AvailableReplicas, ObservedGeneration: s.ObservedGeneration}
	for _, c := range s.Conditions {
		out.Conditions = append(out.Conditions, corev1.ReplicationControllerCondition{
			Type: corev1.ReplicationControllerConditionType(c.Type), Status: c.Status,
			LastTransitionTime: c.LastTransitionTime, Reason: c.Reason, Message: c.Message})
	}
	return out
}
