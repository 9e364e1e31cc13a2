package join

import "github.com/holt-project/holt/internal/pki"

const (
	// PathKeys on a server gives an agent the current Keys.
	PathKeys = "/holt/v1/nodekeys"
	// PathProgress on a server or an agent answers a POST of a ProgressRequest with a Progress. Only servers may ask.
	PathProgress = "/holt/v1/rotation/progress"
	// AuthorityFingerprint is the query parameter of PathCA that asks for a certain CA, which may be a replaced CA.
	AuthorityFingerprint = "fingerprint"
)

// Keys are the keys of the cluster that every machine has. A rotation changes them.
type Keys struct {
	// Revision is the revision of the Secret with the keys.
	Revision uint64    `json:"revision"`
	Trust    pki.Trust `json:"trust"`
	// Gossip has the key that encrypts, and during a rotation a second key that only decrypts.
	Gossip [][]byte `json:"gossip"`
}

// ProgressRequest asks a machine to take the keys of a revision.
type ProgressRequest struct {
	Revision uint64 `json:"revision"`
	// Node is the name of the asked node, because another machine may have its address now.
	Node string `json:"node,omitempty"`
	// Pods asks an agent to give its pods new tokens and CA bundles too.
	Pods bool `json:"pods,omitempty"`
}

// Progress reports what a machine still has to do. The zero value means that it is done.
type Progress struct {
	// Behind says why the machine does not use the keys.
	Behind string `json:"behind,omitempty"`
	// Pods have an old token or CA bundle. Each is NAMESPACE/NAME.
	Pods []string `json:"pods,omitempty"`
}
