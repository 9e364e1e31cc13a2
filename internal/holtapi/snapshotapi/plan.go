package snapshotapi

// Plan says what a restore does to volumes and volume snapshots. It leaves out those that stay as they are.
type Plan struct {
	// Effects are in the order of Kinds. A volume can have several.
	Effects []Effect `json:"effects"`
	// Omitted counts the effects that did not fit into the answer.
	Omitted map[Kind]int `json:"omitted,omitempty"`
	// UnreportedNodes cannot say what is on their disks, so Effects may be incomplete.
	UnreportedNodes []string `json:"unreportedNodes,omitempty"`
}

// Kind classifies an Effect.
type Kind string

const (
	// Deleted data belongs to a pod's ephemeral volume, whose pending deletion goes ahead.
	Deleted Kind = "Deleted"
	// Orphaned data stays where it is, but no PVC refers to it after the restore.
	Orphaned Kind = "Orphaned"
	// Reassigned data has been attached to another PVC since, and goes back to the PVC in the backup.
	Reassigned Kind = "Reassigned"
	// Misplaced data is not on the node that the backup points to.
	Misplaced Kind = "Misplaced"
	// WithoutData is a volume of the backup whose data has been erased since.
	WithoutData Kind = "WithoutData"
	// Unverified is a volume of the backup that the cluster does not have, and whose data may still exist.
	Unverified Kind = "Unverified"
	// FromTrash is a volume that was deleted since the backup, and uses its data in the trash again.
	FromTrash Kind = "FromTrash"
	// LeftOut is a volume that the backup was about to erase. Its records are not restored.
	LeftOut Kind = "LeftOut"
	// DeletionCanceled is an object that is Terminating in the backup, and is restored as a live object.
	DeletionCanceled Kind = "DeletionCanceled"
	// Retained is a volume that has the policy Delete in the backup, and is restored with Retain.
	Retained Kind = "Retained"
)

// Kinds lists all kinds, the most serious first.
var Kinds = []Kind{Deleted, Orphaned, Reassigned, Misplaced, WithoutData, Unverified, FromTrash, LeftOut, DeletionCanceled, Retained}

// Effect is one thing that a restore does to one volume or volume snapshot.
type Effect struct {
	Kind      Kind   `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	// Claim is the name of the PersistentVolumeClaim. It is empty for a volume snapshot.
	Claim string `json:"claim,omitempty"`
	// Volume is the name of the PersistentVolume, of the VolumeCopies object or of the VolumeSnapshotContent.
	Volume string `json:"volume,omitempty"`
	Class  string `json:"class,omitempty"`
	// Nodes have the data. If no node is known to have it, they are the nodes that the backup points to.
	Nodes []string `json:"nodes,omitempty"`
	// Note adds details for people.
	Note string `json:"note,omitempty"`
	// Command is the next step after the restore, if a single command does it.
	Command string `json:"command,omitempty"`
}
