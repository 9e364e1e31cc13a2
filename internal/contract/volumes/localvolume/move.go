package localvolume

import (
	"encoding/json"
	"path"

	corev1 "k8s.io/api/core/v1"
)

// MoveAnnotation of a volume holds its last Move as JSON. It stays after the move, so that both nodes can read the outcome.
const MoveAnnotation = "holt.dev/local-move"

// Move is one attempt to move a directory to another node.
type Move struct {
	ID   string `json:"id"`
	From string `json:"from"`
	To   string `json:"to"`
	// Active keeps pods away from the volume. Only an active move or an adoption may change the volume's node.
	Active bool `json:"active,omitempty"`
	// Kept is set by the source when it cancels the move and still has its directory. Only then does the target remove its own.
	Kept bool `json:"kept,omitempty"`
	// Supersedes is the ID of the previous move, if the source has kept its directory then. That move's target may not have
	// learned of it yet.
	Supersedes string `json:"supersedes,omitempty"`
	// Adopted marks a change of the volume's node that copied nothing, because the target had the data already.
	Adopted bool `json:"adopted,omitempty"`
}

// MoveOf returns the volume's last move, or the zero Move.
func MoveOf(v *corev1.PersistentVolume) (m Move) {
	text := v.Annotations[MoveAnnotation]
	if text == "" || NodeOf(v) == "" {
		return Move{}
	}
	// A malformed annotation counts as no move.
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return Move{}
	}
	return m
}

// WithMove returns a copy of a provisioned volume that has the move.
func WithMove(v *corev1.PersistentVolume, m Move) *corev1.PersistentVolume {
	text, _ := json.Marshal(m) // strings and a bool cannot fail
	next := v.DeepCopy()
	next.Annotations[MoveAnnotation] = string(text)
	return next
}

// Moved returns the volume as it is after its move. dir is the target's PathAnnotation.
func Moved(v *corev1.PersistentVolume, dir string) *corev1.PersistentVolume {
	m := MoveOf(v)
	m.Active = false
	next := WithMove(v, m)
	next.Annotations[NodeAnnotation] = m.To
	next.Spec.Local.Path = path.Join(dir, v.Name)
	next.Spec.NodeAffinity = Affinity(m.To)
	return next
}

// Adopted returns the volume as it is once it points to the directory that a node already has. id must be new, and dir is
// that node's PathAnnotation.
func Adopted(v *corev1.PersistentVolume, id, node, dir string) *corev1.PersistentVolume {
	next := Moved(WithMove(v, Move{ID: id, From: NodeOf(v), To: node, Adopted: true}), dir)
	next.Annotations[MadeAnnotation] = "true"
	return next
}

// Affinity returns the node affinity for a directory on the node.
func Affinity(node string) *corev1.VolumeNodeAffinity {
	return &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchFields: []corev1.NodeSelectorRequirement{{Key: "metadata.name", Operator: corev1.NodeSelectorOpIn, Values: []string{node}}}}}}}
}
