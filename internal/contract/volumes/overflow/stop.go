package overflow

import (
	"encoding/json"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
)

const (
	// StopsAnnotation of a Node holds its Stops as JSON.
	StopsAnnotation = "volumes.holt.dev/stopped"
	// ResumeAnnotation of a PersistentVolumeClaim lets its pods start again. Its value is the time of the stop, so it has no
	// effect on a later one.
	ResumeAnnotation = "volumes.holt.dev/resume"
	// EventReason is the reason of the Event that a stop causes on the claim.
	EventReason = "VolumeFillsDisk"
)

// Amount is an amount of both resources of a disk.
type Amount struct {
	Bytes  int64 `json:"bytes,omitempty"`
	Inodes int64 `json:"inodes,omitempty"`
}

// Stop records that the pods of a volume were stopped.
type Stop struct {
	Time time.Time `json:"time"`
	// Used is what the volume took at that time.
	Used Amount `json:"used"`
	// Threshold replaces the node's eviction thresholds during the stop, and rises when space is freed. It is zero
	// for a resource that was not short.
	Threshold Amount `json:"threshold"`
	// Resumed is set once a pod has mounted the volume again.
	Resumed bool `json:"resumed,omitempty"`
	// Final is set if the stop cannot be resumed, because an earlier try has left the other pods too little room.
	Final bool `json:"final,omitempty"`
}

// Stops has the stops of one node, by the name of the PersistentVolume.
type Stops map[string]Stop

// StopsOf returns a node's stops. It returns none if the node is nil or its annotation is unreadable.
func StopsOf(node *corev1.Node) Stops {
	if node == nil || node.Annotations[StopsAnnotation] == "" {
		return nil
	}
	var stops Stops
	if err := json.Unmarshal([]byte(node.Annotations[StopsAnnotation]), &stops); err != nil {
		return nil
	}
	return stops
}

// Encode returns the value of StopsAnnotation, which is empty if there are no stops.
func (s Stops) Encode() string {
	if len(s) == 0 {
		return ""
	}
	text, _ := json.Marshal(s) // cannot fail for times that come from a clock or from JSON
	return string(text)
}

func (s Stop) id() string { return s.Time.UTC().Format(time.RFC3339) }

// IsResumedBy reports whether the claim's owner has let its pods start again.
func (s Stop) IsResumedBy(claim *corev1.PersistentVolumeClaim) bool {
	return !s.Final && claim.Annotations[ResumeAnnotation] == s.id()
}

// Advice says how to get the volume's pods running again. It leads up to the command that resumes them, which a final stop lacks.
func (s Stop) Advice(pv *corev1.PersistentVolume) (next, command string) {
	short := "space"
	if s.isOnlyForInodes() {
		short = "inodes"
	}
	makeRoom := "free up " + short + " on the node, and the pods start by themselves; " +
		"or have an administrator move the volume with holt volume move"
	if s.Final {
		return makeRoom + "; or delete files in " + pv.Spec.Local.Path + " on the node", ""
	}
	claim := pv.Spec.ClaimRef
	command = fmt.Sprintf("kubectl annotate --overwrite pvc/%s -n %s %s=%s", claim.Name, claim.Namespace, ResumeAnnotation, s.id())
	// The waiting pods would start with the old template, and go on writing. Never advise scaling a StatefulSet down, because
	// its retention policy may delete the claim.
	return makeRoom + "; or fix what writes so much, remove the pods of the old version " +
		"(scale a Deployment to 0 and back, delete a CronJob's Jobs, or delete a StatefulSet's pod), " +
		"and only then resume the pods to delete files (if the volume keeps growing, this try may be your last)", command
}

func (s Stop) isOnlyForInodes() bool { return s.Threshold.Bytes == 0 && s.Threshold.Inodes > 0 }

// Cause says why the volume's pods were stopped. It completes a sentence whose subject is the claim.
func (s Stop) Cause(node string, pv *corev1.PersistentVolume) string {
	if s.isOnlyForInodes() {
		return fmt.Sprintf("was using up the inodes of node %s: it has grown to %d files", node, s.Used.Inodes)
	}
	used := fmt.Sprintf("%d MiB", s.Used.Bytes>>20)
	if s.Threshold.Inodes > 0 {
		used += fmt.Sprintf(" in %d files", s.Used.Inodes)
	}
	return fmt.Sprintf("was filling the disk of node %s: it requests %s, and has grown to %s", node, pv.Spec.Capacity.Storage(), used)
}
