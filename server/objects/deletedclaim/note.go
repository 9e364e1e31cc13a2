package deletedclaim

import (
	"encoding/json"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// Resource is the resource of the notes.
const Resource = "events"

const (
	reason     = "ProtectedClaimDeleted"
	annotation = "volumes.holt.dev/deleted-claim"
)

// Note describes a deleted claim. It is stored as JSON.
type Note struct {
	Namespace  string    `json:"namespace"`
	Claim      string    `json:"claim"`
	Deleted    time.Time `json:"deleted"`
	LastBackup time.Time `json:"lastBackup"`
	Dump       bool      `json:"dump,omitempty"`
}

// NewNote returns the Event for a claim that is about to disappear. It returns nil if the claim has no backup, or has a note already.
func NewNote(v fsm.View, claim *corev1.PersistentVolumeClaim, now time.Time) *corev1.Event {
	name := "deleted-claim." + string(claim.UID)
	_, exists := v.Get(fsm.Key{Resource: Resource, Namespace: metav1.NamespaceSystem, Name: name})
	backup := volumebackup.NewestOf(claim)
	if exists || backup.Taken.IsZero() {
		return nil
	}
	now = now.UTC().Truncate(time.Second)
	text, err := json.Marshal(Note{Namespace: claim.Namespace, Claim: claim.Name, Deleted: now, LastBackup: backup.Taken, Dump: backup.Dump})
	if err != nil { // the claim's status has a time that no backup can have
		return nil
	}
	return &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: name, Annotations: map[string]string{annotation: string(text)}},
		InvolvedObject: corev1.ObjectReference{APIVersion: "v1", Kind: "ConfigMap", Namespace: metav1.NamespaceSystem, Name: volumebackup.SettingsName},
		Type:           corev1.EventTypeWarning,
		Reason:         reason,
		Message:        fmt.Sprintf("PVC %s/%s was deleted, and has backups", claim.Namespace, claim.Name),
		Source:         corev1.EventSource{Component: "pvc-protection-controller"},
		FirstTimestamp: metav1.NewTime(now),
		LastTimestamp:  metav1.NewTime(now),
		Count:          1,
	}
}

// All returns the notes that have not expired. Their names are safe to print in a command.
func All(v fsm.View) (notes []Note) {
	for o := range v.List(Resource, metav1.NamespaceSystem) {
		text := o.Value.GetAnnotations()[annotation]
		if text == "" {
			continue
		}
		var note Note
		err := json.Unmarshal([]byte(text), &note)
		if err == nil && volumedata.ValidName(note.Namespace) && volumedata.ValidName(note.Claim) {
			notes = append(notes, note)
		}
	}
	return notes
}
