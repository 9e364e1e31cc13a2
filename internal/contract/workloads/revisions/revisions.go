package revisions

import (
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
)

// Annotation is the revision number of a ReplicaSet. A Deployment has that of its current ReplicaSet.
const Annotation = "deployment.kubernetes.io/revision"

// IsCurrent reports whether a ReplicaSet has the latest template that its Deployment's controller has seen.
func IsCurrent(rs *appsv1.ReplicaSet, d *appsv1.Deployment) bool {
	return rs.Annotations[Annotation] == d.Annotations[Annotation]
}

// Of returns the revision of a ReplicaSet, or 0 if the annotation is missing or invalid.
func Of(rs *appsv1.ReplicaSet) int64 {
	n, err := strconv.ParseInt(rs.Annotations[Annotation], 10, 64)
	if err != nil {
		return 0
	}
	return n
}
