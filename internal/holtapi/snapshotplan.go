package holtapi

// RestorePlan says what a restore does to volumes and volume snapshots. It leaves out those that stay as they are.
type RestorePlan struct {
	// Effects are in the order of EffectKinds. A volume can have several.
	Effects []RestoreEffect `json:"effects"`
	// Omitted counts the effects that did not fit into the answer.
	Omitted map[EffectKind]int `json:"omitted,omitempty"`
	// UnreportedNodes cannot say what is on their disks, so Effects may be incomplete.
	UnreportedNodes []string `json:"unreportedNodes,omitempty"`
	// RestoreNotes are set in a preview. A RestoreAnswer has them beside the plan.
	RestoreNotes
}

// RestoreNotes list what a restore holds back, because it could reopen access or repeat work.
type RestoreNotes struct {
	// RoleBindings are restored only with RestoreOptions.RoleBindings.
	RoleBindings []RevokedBinding `json:"roleBindings,omitempty"`
	Jobs         []HeldJob        `json:"jobs,omitempty"`
	// OmittedRoleBindings and OmittedJobs count the entries that did not fit into the answer.
	OmittedRoleBindings int `json:"omittedRoleBindings,omitempty"`
	OmittedJobs         int `json:"omittedJobs,omitempty"`
}

// RevokedBinding is a role binding of a backup that has been deleted since, or has lost subjects.
type RevokedBinding struct {
	// Namespace is empty for a ClusterRoleBinding.
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
	// Role and Subjects have the form KIND/NAME. Subjects are those that have lost the role.
	Role     string   `json:"role"`
	Subjects []string `json:"subjects"`
}

// HeldJob is a Job that is unfinished in a backup, and may have finished since.
type HeldJob struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// LeftOut is set for a run of a CronJob. Any other Job is restored as suspended.
	LeftOut bool `json:"leftOut,omitempty"`
}

// EffectKind classifies a RestoreEffect.
type EffectKind string

const (
	// EffectDeleted data belongs to a pod's ephemeral volume, whose pending deletion goes ahead.
	EffectDeleted EffectKind = "Deleted"
	// EffectOrphaned data stays where it is, but no PVC refers to it after the restore.
	EffectOrphaned EffectKind = "Orphaned"
	// EffectReassigned data has been attached to another PVC since, and goes back to the PVC in the backup.
	EffectReassigned EffectKind = "Reassigned"
	// EffectMisplaced data is not on the node that the backup points to.
	EffectMisplaced EffectKind = "Misplaced"
	// EffectWithoutData is a volume of the backup whose data has been erased since.
	EffectWithoutData EffectKind = "WithoutData"
	// EffectUnverified is a volume of the backup that the cluster does not have, and whose data may still exist.
	EffectUnverified EffectKind = "Unverified"
	// EffectFromTrash is a volume that was deleted since the backup, and uses its data in the trash again.
	EffectFromTrash EffectKind = "FromTrash"
	// EffectLeftOut is a volume that the backup was about to erase. Its records are not restored.
	EffectLeftOut EffectKind = "LeftOut"
	// EffectDeletionCanceled is an object that is Terminating in the backup, and is restored as a live object.
	EffectDeletionCanceled EffectKind = "DeletionCanceled"
	// EffectRetained is a volume that has the policy Delete in the backup, and is restored with Retain.
	EffectRetained EffectKind = "Retained"
)

// EffectKinds lists all kinds, the most serious first.
var EffectKinds = []EffectKind{EffectDeleted, EffectOrphaned, EffectReassigned, EffectMisplaced, EffectWithoutData, EffectUnverified, EffectFromTrash, EffectLeftOut, EffectDeletionCanceled, EffectRetained}

// RestoreEffect is one thing that a restore does to one volume or volume snapshot.
type RestoreEffect struct {
	Kind      EffectKind `json:"kind"`
	Namespace string     `json:"namespace,omitempty"`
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
