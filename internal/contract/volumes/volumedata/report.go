package volumedata

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
)

const (
	// ReportAnnotation of a Node holds its Report as JSON.
	ReportAnnotation = "volumes.holt.dev/inventory"
	// DataOnNodeAnnotation of an unbound claim is written by a restore. It names a node that had data for the claim, and keeps
	// the claim from getting an empty volume until that node has reported again.
	DataOnNodeAnnotation = "volumes.holt.dev/data-on-node"
	// MaxReportBytes keeps a report well below Kubernetes' limit for all annotations of an object, which is 256 KiB.
	MaxReportBytes = 128 << 10

	maxProblemLength = 500
	// keysAllowance is the room that Encode leaves for the JSON keys of Data and Omitted, and for the count.
	keysAllowance = 64
)

// Report lists the differences between a node's disk and its records. It is empty if they agree, so it does not grow with
// the number of volumes.
type Report struct {
	// Data is on the disk, but no record uses it on this node.
	Data []Data `json:"data,omitempty"`
	// Missing lists the volumes whose records say that their data is on this node, although it is not.
	Missing []string `json:"missing,omitempty"`
	// Omitted counts the entries of Data that did not fit into MaxReportBytes.
	Omitted int `json:"omitted,omitempty"`
	// Problem says why the agent cannot read a part of its disk.
	Problem string `json:"problem,omitempty"`
	// Restored is the time of a restore that has outdated this report. The agent's next report does not have it.
	Restored time.Time `json:"restored,omitzero"`
}

// Data is one directory or disk image.
type Data struct {
	// Volume is the name of the record that the data was created for.
	Volume string        `json:"volume"`
	Kind   transfer.Kind `json:"kind"`
	Label
	// Image is nil for a directory.
	Image *Image `json:"image,omitempty"`
	// Deleted is when the data went to the trash. It is zero for data that never expires.
	Deleted time.Time `json:"deleted,omitzero"`
	// Expires is the earliest time at which the data leaves the trash, unless the node runs short of space.
	Expires time.Time `json:"expires,omitzero"`
	// Used is the disk space in bytes that data in the trash takes. Agents of v0.4.0 do not report it.
	Used int64 `json:"used,omitempty"`
	// Discarded is set if an administrator has put this copy into the trash although its volume has data elsewhere.
	Discarded bool `json:"discarded,omitempty"`
	// RecordDeleted is when the deletion of the data's record began. It is well before Deleted if the node was down.
	RecordDeleted time.Time `json:"recordDeleted,omitzero"`
	// Unclaimed is when the node noticed that no record uses the data, which may be long after its last use.
	Unclaimed time.Time `json:"unclaimed,omitzero"`
	// Claimed is when a record last began to use this copy. Of several copies of a volume, pods have used the latest one last.
	Claimed time.Time `json:"claimed,omitzero"`
}

// Image has the facts that a new record needs in order to use a disk image.
type Image struct {
	// ID, Size, Capacity and FSType have the same meaning as in package copies.
	ID       int64  `json:"id"`
	Size     int64  `json:"size"`
	Capacity int64  `json:"capacity,omitempty"`
	FSType   string `json:"fsType,omitempty"`
	// Replica marks a copy of a replicated volume, which may lack writes that another copy has.
	Replica bool `json:"replica,omitempty"`
	// Snapshot marks a volume snapshot.
	Snapshot bool `json:"snapshot,omitempty"`
}

// InTrash reports whether the data will be erased when its time is up.
func (d Data) InTrash() bool { return !d.Deleted.IsZero() }

// WasDiscarded reports whether the data is in the trash, and had lost its claim before it went there.
func (d Data) WasDiscarded() bool {
	return d.InTrash() && (d.Discarded || !d.Unclaimed.IsZero() || !d.Released.IsZero())
}

// IsReplica reports whether the data is a copy of a replicated volume.
func (d Data) IsReplica() bool { return d.Image != nil && d.Image.Replica }

// Valid reports whether the entry is complete, and whether its names are safe to use in a path and in a command.
func (d Data) Valid() bool {
	validKind := d.Kind == transfer.Directory && d.Image == nil || d.Kind == transfer.Image && d.Image != nil
	return validKind && ValidName(d.Volume) && d.Label.valid()
}

// ValidName reports whether a volume can have this name.
func ValidName(name string) bool { return len(validation.IsDNS1123Subdomain(name)) == 0 }

// ReportOf returns a node's report. reported is false if its agent has not written a readable one.
func ReportOf(node *corev1.Node) (report Report, reported bool) {
	text := node.Annotations[ReportAnnotation]
	if text == "" {
		return Report{}, false
	}
	if err := json.Unmarshal([]byte(text), &report); err != nil {
		return Report{}, false
	}
	report.Data = slices.DeleteFunc(report.Data, func(d Data) bool { return !d.Valid() })
	report.Missing = slices.DeleteFunc(report.Missing, func(name string) bool { return !ValidName(name) })
	report.Omitted = max(report.Omitted, 0)
	report.Problem = plaintext.ShortLine(report.Problem, maxProblemLength)
	return report, true
}

// IsTruncated reports whether a node's agent has to be asked for the rest of its report.
func IsTruncated(node *corev1.Node) bool {
	report, _ := ReportOf(node)
	return report.Omitted > 0 && report.Restored.IsZero() && podrules.NodeReady(node)
}

// WithReport returns a copy of a node that has the answer to ReportRoute in place of its own report. It returns the node itself if
// the answer is malformed.
func WithReport(node *corev1.Node, answer []byte) *corev1.Node {
	completed := node.DeepCopy()
	completed.Annotations = map[string]string{}
	maps.Copy(completed.Annotations, node.Annotations)
	completed.Annotations[ReportAnnotation] = string(answer)
	if _, isValid := ReportOf(completed); !isValid {
		return node
	}
	return completed
}

// Encode returns the value of ReportAnnotation. If the report is too large, it leaves out entries from the end of Data, and
// counts them in Omitted.
func (r Report) Encode() string {
	all := r.Data
	r.Data = nil
	size := len(encode(r)) + keysAllowance
	for i, data := range all {
		size += len(encode(data)) + len(",")
		if size > MaxReportBytes {
			r.Omitted += len(all) - i
			break
		}
		r.Data = all[:i+1]
	}
	return encode(r)
}

// encode cannot fail for the types of this package, whose times all come from a clock or from JSON.
func encode(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}
