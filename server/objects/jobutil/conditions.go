package jobutil

import (
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// Condition returns the condition of the type, or nil.
func Condition(s *batchv1.JobStatus, t batchv1.JobConditionType) *batchv1.JobCondition {
	for i := range s.Conditions {
		if s.Conditions[i].Type == t {
			return &s.Conditions[i]
		}
	}
	return nil
}

// Is reports whether the status has the condition, and it is true.
func Is(s *batchv1.JobStatus, t batchv1.JobConditionType) bool {
	c := Condition(s, t)
	return c != nil && c.Status == corev1.ConditionTrue
}

// End returns the Job's Complete or Failed condition, or nil if the Job has not finished.
func End(s *batchv1.JobStatus) *batchv1.JobCondition {
	for _, t := range []batchv1.JobConditionType{batchv1.JobComplete, batchv1.JobFailed} {
		if Is(s, t) {
			return Condition(s, t)
		}
	}
	return nil
}
