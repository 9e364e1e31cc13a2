package kinds

import (
	"encoding/json"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// TrashStore is the resource of the trash of namespaces. The store knows it, but no Registry has a Kind for it, so the API,
// the history and the controllers cannot reach it.
const TrashStore = "trashednamespaces.holt.dev"

// The namespaces of the keys in TrashStore. No real namespace can have these names.
const (
	// TrashEntries has one record for each deleted namespace. Its name is the namespace's UID.
	TrashEntries = "_entries"
	// TrashParts has the records that continue the Data of an entry.
	TrashParts = "_parts"
)

// TrashRecord is an object of TrashStore. It is stored as JSON. A part has only Data.
//
// An entry with a deletionTimestamp is a tombstone. It has lost its content, and keeps the namespace from being saved again.
type TrashRecord struct {
	metav1.TypeMeta   `json:"-"`
	metav1.ObjectMeta `json:"metadata"`

	// NamespaceName and Deleted are the name and the deletionTimestamp of the namespace.
	NamespaceName string      `json:"namespaceName,omitempty"`
	Deleted       metav1.Time `json:"deleted,omitzero"`
	Expires       metav1.Time `json:"expires,omitzero"`
	// Late says that the deletion of the namespace's content may have begun before it was saved.
	Late    bool          `json:"late,omitempty"`
	Objects int           `json:"objects,omitempty"`
	Volumes []string      `json:"volumes,omitempty"`
	Blobs   []images.Blob `json:"blobs,omitempty"`
	// EraseBlobs tells the servers to remove the files of a tombstone's images at once.
	EraseBlobs bool `json:"eraseBlobs,omitempty"`

	// Data, followed by the Data of the Parts, is a holtapi.SavedNamespace as JSON, compressed with gzip.
	Data  []byte   `json:"data,omitempty"`
	Parts []string `json:"parts,omitempty"`
}

// DeepCopyObject implements runtime.Object.
func (r *TrashRecord) DeepCopyObject() runtime.Object {
	c := *r
	c.ObjectMeta = *r.ObjectMeta.DeepCopy()
	c.Volumes = slices.Clone(r.Volumes)
	c.Blobs = slices.Clone(r.Blobs)
	c.Data = slices.Clone(r.Data)
	c.Parts = slices.Clone(r.Parts)
	return &c
}

// DecodeTrashRecord decodes the stored form of a TrashRecord.
func DecodeTrashRecord(raw []byte) (fsm.Value, error) {
	r := &TrashRecord{}
	return r, json.Unmarshal(raw, r)
}
