package volumedata

import (
	"encoding/json"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
)

const (
	// LabelAnnotation of a VolumeCopies object holds its Label as JSON. The leader keeps it equal to LabelOf the
	// PersistentVolume, which the nodes of the copies are not allowed to read.
	LabelAnnotation = "volumes.holt.dev/label"
	// EphemeralAnnotation of a PersistentVolume says that it was provisioned for a generic ephemeral volume of a pod.
	EphemeralAnnotation = "volumes.holt.dev/ephemeral"
	// DiscardedAnnotation of a PersistentVolume says that it was retained until holt volume discard changed its policy.
	DiscardedAnnotation = "volumes.holt.dev/discarded"
	// NamespaceAnnotation of a PersistentVolume has the UID of the namespace whose claim it was last bound to.
	NamespaceAnnotation = "volumes.holt.dev/namespace-uid"
)

// Label says what a volume was used for. The agent stores it next to the data, so that people can recognize the data once
// its record is gone. Any field may be unknown.
type Label struct {
	Namespace string `json:"namespace,omitempty"`
	Claim     string `json:"claim,omitempty"`
	Class     string `json:"class,omitempty"`
	// NamespaceUID tells namespaces with the same name apart. Servers and agents of v0.4.0 leave it out.
	NamespaceUID types.UID `json:"namespaceUID,omitempty"`
	// Bytes is the capacity of the PersistentVolume.
	Bytes int64 `json:"bytes,omitempty"`
	// Retain is set if the reclaim policy is not Delete.
	Retain bool `json:"retain,omitempty"`
	// Ephemeral data belongs to one pod, and does not go to the trash.
	Ephemeral bool `json:"ephemeral,omitempty"`
	// Incomplete is set while an import has not finished. The leader copies that mark from the claim to the PersistentVolume.
	Incomplete bool `json:"incomplete,omitempty"`
	// Outdated is set on the copy that a volume with a LastUsedOnAnnotation points to. No pod has used it since the restore.
	Outdated bool `json:"outdated,omitempty"`
	// Released is when a retained volume lost its claim. It is in UTC, so labels can be compared with ==.
	Released time.Time `json:"released,omitzero"`
}

// LabelOf returns the label for the data of a PersistentVolume.
func LabelOf(pv *corev1.PersistentVolume) Label {
	label := Label{
		Class:      pv.Spec.StorageClassName,
		Bytes:      pv.Spec.Capacity.Storage().Value(),
		Retain:     pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete,
		Ephemeral:  pv.Annotations[EphemeralAnnotation] != "",
		Incomplete: pv.Annotations[transfer.IncompleteAnnotation] != "",
		Outdated:   pv.Annotations[LastUsedOnAnnotation] != "",
	}
	if ref := pv.Spec.ClaimRef; ref != nil {
		label.Namespace = ref.Namespace
		label.Claim = ref.Name
		label.NamespaceUID = types.UID(pv.Annotations[NamespaceAnnotation])
	}
	retained := label.Retain || pv.Annotations[DiscardedAnnotation] != ""
	since := pv.Status.LastPhaseTransitionTime
	if retained && pv.Status.Phase == corev1.VolumeReleased && since != nil {
		label.Released = since.UTC().Truncate(time.Second)
	}
	if !label.valid() { // the API does not check the names in a claimRef
		label.Namespace = ""
		label.Claim = ""
	}
	return label
}

// LabelOfRecord returns the label that the leader has put on a record, or the zero Label.
func LabelOfRecord(record *copies.VolumeCopies) Label {
	var label Label
	if err := json.Unmarshal([]byte(record.Annotations[LabelAnnotation]), &label); err != nil || !label.valid() {
		return Label{}
	}
	return label
}

// Encode returns the value of LabelAnnotation.
func (l Label) Encode() string { return encode(l) }

func (l Label) valid() bool {
	for _, name := range []string{l.Namespace, l.Claim, l.Class} {
		if name != "" && !ValidName(name) {
			return false
		}
	}
	return true
}
