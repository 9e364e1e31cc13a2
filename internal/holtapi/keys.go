package holtapi

import "net/http"

// The routes of the key ring on every server. The API lets only administrators and servers use them.
const (
	// PathKeys answers GET with a KeyReport and POST, which rotates, with a KeyRotation. DELETE of PathKeys/ID drops a key.
	PathKeys = "/holt/v1/keys"
	// PathKeyRing answers GET with the server's ring, secrets included.
	PathKeyRing = PathKeys + "/ring"
	// PathKeyMarks takes the query of KeyMarks by POST, and answers with the KeyListing.
	PathKeyMarks = PathKeys + "/marks"
	// PathKeyBackups answers GET with a list of the server's own BackupStores.
	PathKeyBackups = PathKeys + "/backups"
)

// StatusDropPending is the response to a drop that will succeed once the backups of volumes have been given another key.
const StatusDropPending = http.StatusLocked

// Query parameters, which take the value "true".
const (
	// ParamBackups makes PathKeys fill in ServerKeys.Backups, which may take several seconds.
	ParamBackups = "backups"
	// ParamComplete makes PathKeyRing wait briefly for the listed keys that the server has not fetched yet.
	ParamComplete = "complete"
)

// KeyRotation is the answer to a rotation.
type KeyRotation struct {
	// Primary is the ID of the new key.
	Primary string `json:"primary"`
}

// KeyReport is the cluster's keys and who uses them.
type KeyReport struct {
	Keys    KeyListing   `json:"keys"`
	Servers []ServerKeys `json:"servers"`
}

// ServerKeys describes the use of the keys on one server.
type ServerKeys struct {
	Name string `json:"name"`
	KeyUse
	// Error says why the server could not be asked. It is empty if the server responded.
	Error string `json:"error,omitempty"`
	// Backups is empty if the request did not ask for it, or if the server did not report its backups.
	Backups []BackupStore `json:"backups,omitempty"`
}

// KeyUse lists the keys that a server uses. It is also part of the response of /holt/v1/status.
type KeyUse struct {
	// Primary is the key that it seals with.
	Primary string `json:"primary"`
	// Needed lists the keys that are needed to read the server's disk. There is only one, except while keys are changing.
	Needed []string `json:"needed"`
}
