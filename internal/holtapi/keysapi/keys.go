package keysapi

// The paths of the key ring on every server. Administrators and servers may use them; the API has made sure of that.
const (
	// PathKeys answers GET with a Report and POST, which rotates, with a Rotation. DELETE of PathKeys/ID drops a key.
	PathKeys = "/holt/v1/keys"
	// PathRing answers GET with the server's ring, secrets included.
	PathRing = PathKeys + "/ring"
	// PathMarks takes the query of Marks by POST, and answers with the Listing. Release v0.2.0 answers with 405.
	PathMarks = PathKeys + "/marks"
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

// Server is how the keys are used on a server.
type Server struct {
	Name string `json:"name"`
	Use
	// Error says why it could not be asked; empty if it answered.
	Error string `json:"error,omitempty"`
}

// Use is which keys a server uses. It is part of what /holt/v1/status tells.
type Use struct {
	// Primary is the key that it seals with.
	Primary string `json:"primary"`
	// Needed are the keys without which its disk cannot be read: one, unless keys are changing.
	Needed []string `json:"needed"`
}
