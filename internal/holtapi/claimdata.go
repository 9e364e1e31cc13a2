package holtapi

// PathClaimData answers GET with ClaimData. It takes a namespace, which need not exist. Servers of v0.4.0 do not have it.
const PathClaimData = "/holt/v1/claim-data"

// ClaimData is what holt deploy has to know about the data of a namespace.
type ClaimData struct {
	// Deleted has the PersistentVolumeClaims that are gone, but whose data is still on a node.
	Deleted []DeletedClaim `json:"deleted,omitempty"`
	// Incomplete says that some nodes may hold other data, because their reports are missing or incomplete.
	Incomplete bool `json:"incomplete,omitempty"`
	// RecoveryPoints says that the cluster has a backup location, and that all servers can take a recovery point.
	RecoveryPoints bool `json:"recoveryPoints,omitempty"`
}

// DeletedClaim says where the best data of a deleted claim is.
type DeletedClaim struct {
	Name string `json:"name"`
	// InTrash says that the data will expire. Otherwise it is retained.
	InTrash bool `json:"inTrash,omitempty"`
	// Place describes where the data is, and its age. Command brings it back, and may be empty.
	Place   string `json:"place"`
	Command string `json:"command,omitempty"`
	// NeedsAdministrator says that the caller cannot run Command.
	NeedsAdministrator bool `json:"needsAdministrator,omitempty"`
}
