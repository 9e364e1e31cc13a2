package savednamespace

import (
	"encoding/json"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

const (
	// rewindsAnnotation of the Namespace kube-system has the Rewinds as JSON. It is part of the state, so undoing a restore removes its entry.
	rewindsAnnotation = "holt.dev/rewinds"
	maxRewinds        = 50
)

// Rewind says that a restore took the whole state back to the time To. What was saved between then and At does not lead to this state.
type Rewind struct {
	To time.Time `json:"to"`
	At time.Time `json:"at"`
}

// RewindsOf returns the rewinds that have led to a state, the oldest first.
func RewindsOf(v fsm.View) []Rewind {
	system, exists := v.Get(fsm.Key{Resource: "namespaces", Name: metav1.NamespaceSystem})
	if !exists {
		return nil
	}
	return decodeRewinds(system.Value.GetAnnotations())
}

func decodeRewinds(annotations map[string]string) (all []Rewind) {
	_ = json.Unmarshal([]byte(annotations[rewindsAnnotation]), &all) // most states have none
	return all
}

// AddRewind changes the Namespace kube-system of a state that is being restored.
func AddRewind(system *corev1.Namespace, rewind Rewind) {
	all := append(decodeRewinds(system.Annotations), rewind)
	encoded, _ := json.Marshal(all[max(len(all)-maxRewinds, 0):]) // the times have been decoded from JSON, or are the present
	metav1.SetMetaDataAnnotation(&system.ObjectMeta, rewindsAnnotation, string(encoded))
}
