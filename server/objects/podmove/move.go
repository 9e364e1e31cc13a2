package podmove

import (
	"encoding/json"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// MoveAnnotation on an original has its Move, as JSON.
	MoveAnnotation = "holt.dev/move"
	// ReplacesAnnotation on a stand-in has the UID of the first pod in its slot.
	ReplacesAnnotation = "holt.dev/replaces"

	// Timeout is how long a planned move may take.
	Timeout = 10 * time.Minute
)

// Cause says who has started a move, and will end it.
type Cause string

// The causes are stored, so they never change.
const (
	NodeFailure Cause = "NodeFailure"
	Drain       Cause = "Drain"
	Rebalancing Cause = "Rebalancing"
)

// Move is the state of an original.
type Move struct {
	Cause Cause     `json:"cause"`
	Since time.Time `json:"since"`
	// Rejection is the error with which admission has rejected a stand-in. A later attempt may have succeeded.
	Rejection string `json:"rejection,omitempty"`
	// ExceedsQuota is set if that error came from a full ResourceQuota.
	ExceedsQuota bool `json:"exceedsQuota,omitempty"`
}

// IsMoving reports whether the pod is an original.
func IsMoving(pod *corev1.Pod) bool { return annotation(pod, MoveAnnotation) != "" }

// Of returns the pod's move. It is the zero Move if the pod is not moving, or if someone has damaged the annotation.
func Of(pod *corev1.Pod) (move Move) {
	if !IsMoving(pod) || json.Unmarshal([]byte(pod.Annotations[MoveAnnotation]), &move) != nil {
		return Move{}
	}
	return move
}

// Start returns a copy of the pod that asks for a stand-in.
func Start(pod *corev1.Pod, cause Cause, now time.Time) *corev1.Pod {
	return With(pod, Move{Cause: cause, Since: now.UTC().Truncate(time.Second)})
}

// With returns a copy of the pod that has the move.
func With(pod *corev1.Pod, move Move) *corev1.Pod {
	text, _ := json.Marshal(move) // fails only for a year that no clock has
	next := pod.DeepCopy()
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, MoveAnnotation, string(text))
	return next
}

// Cancel returns a copy of the pod that stays where it is.
func Cancel(pod *corev1.Pod) *corev1.Pod {
	next := pod.DeepCopy()
	delete(next.Annotations, MoveAnnotation)
	return next
}

// annotation ignores the pods of other controllers, whose templates may have been copied from a pod with these annotations.
func annotation(pod *corev1.Pod, name string) string {
	value := pod.Annotations[name]
	if value == "" {
		return ""
	}
	if owner := metav1.GetControllerOfNoCopy(pod); owner == nil || owner.Kind != "ReplicaSet" {
		return ""
	}
	return value
}
