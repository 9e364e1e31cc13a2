package bootstrap

import (
	"github.com/holt-project/holt/internal/pki"
)

// Secrets are the CA, the gossip key and the join tokens of a new cluster. The first server keeps them in an encrypted
// JSON file until they are in the store, so a crash in between loses nothing. The field names are part of that format.
type Secrets struct {
	CACert, CAKey, GossipKey []byte
	Tokens                   []pki.Token
}
