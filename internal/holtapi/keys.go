package holtapi

import (
	"encoding/json"
	"net/http"
	"time"
)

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
	// PathRecoveryKey answers GET with a RecoveryKeyStatus, and takes a RecoveryKeyChange by POST.
	PathRecoveryKey = PathKeys + "/recovery"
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
	// RecoveryKey is the cluster's recovery key, if it has one. Sealed says that it covers the new key already.
	RecoveryKey RecoveryKey `json:"recoveryKey,omitzero"`
	Sealed      bool        `json:"sealed,omitempty"`
}

// RecoveryKey names a recovery key.
type RecoveryKey struct {
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
}

// RecoveryKeyStatus says whether the cluster can have a recovery key, and which one it has.
type RecoveryKeyStatus struct {
	// Supported is false until all servers know recovery keys.
	Supported bool        `json:"supported"`
	Key       RecoveryKey `json:"key,omitzero"`
}

// RecoveryKeyChange sets the cluster's recovery key.
type RecoveryKeyChange struct {
	// Recipient is the JSON of a recoverykey.Recipient.
	Recipient json.RawMessage `json:"recipient"`
	// Replaces is the ID of the present recovery key, or empty if there is none.
	Replaces string `json:"replaces,omitempty"`
	// Exported has the IDs of the ring keys that are in the same file as the private half.
	Exported []string `json:"exported"`
}

// KeyReport is the cluster's keys and who uses them.
type KeyReport struct {
	Keys        KeyListing   `json:"keys"`
	Servers     []ServerKeys `json:"servers"`
	RecoveryKey RecoveryKey  `json:"recoveryKey,omitzero"`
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
