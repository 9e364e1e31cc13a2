package keysapi

import "net/http"

// The routes of the key ring on every server. The API lets only administrators and servers use them.
const (
	// PathKeys answers GET with a Report and POST, which rotates, with a Rotation. DELETE of PathKeys/ID drops a key.
	PathKeys = "/holt/v1/keys"
	// PathRing answers GET with the server's ring, secrets included.
	PathRing = PathKeys + "/ring"
	// PathMarks takes the query of Marks by POST, and answers with the Listing. Release v0.2.0 answers with 405.
	PathMarks = PathKeys + "/marks"
	// PathBackups answers GET with a list of the server's own BackupStores. Release v0.3.0 answers with 405.
	PathBackups = PathKeys + "/backups"
)

// StatusPending is the response to a drop that will succeed once the backups of volumes have been given another key.
const StatusPending = http.StatusLocked

// Query parameters, which take the value "true". Release v0.3.0 ignores them.
const (
	// ParamBackups makes PathKeys fill in Server.Backups, which may take several seconds.
	ParamBackups = "backups"
	// ParamComplete makes PathRing wait briefly for the listed keys that the server has not fetched yet.
	ParamComplete = "complete"
)

// Rotation is the answer to a rotation.
type Rotation struct {
	// Primary is the ID of the new key.
	Primary string `json:"primary"`
}

// Report is the cluster's keys and who uses them.
type Report struct {
	Keys    Listing  `json:"keys"`
	Servers []Server `json:"servers"`
}

// Server describes the use of the keys on one server.
type Server struct {
	Name string `json:"name"`
	Use
	// Error says why the server could not be asked. It is empty if the server responded.
	Error string `json:"error,omitempty"`
	// Backups is empty if the request did not ask for it, or if the server did not report its backups.
	Backups []BackupStore `json:"backups,omitempty"`
}

// Use lists the keys that a server uses. It is also part of the response of /holt/v1/status.
type Use struct {
	// Primary is the key that it seals with.
	Primary string `json:"primary"`
	// Needed lists the keys that are needed to read the server's disk. There is only one, except while keys are changing.
	Needed []string `json:"needed"`
}
