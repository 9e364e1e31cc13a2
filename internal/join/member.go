package join

import (
	"fmt"
	"strings"

	"github.com/holt-project/holt/internal/pki"
)

// Member is a node that has joined, as its flags describe it.
type Member struct {
	// Role is what a node of its kind is called; Prefix and Name are its certificate's user.
	Role, Prefix, Name string
}

// Owns refuses to go on with the data folder of another node, or with a token of another cluster:
// the others would refuse the node, or it would serve a cluster that is not meant. A node that has joined needs no
// token; a malformed token is ignored here, and reported when it is used.
func (m Member) Owns(id pki.Identity, dataDir, token string) error {
	cert, err := pki.ParseCertificate(id.CertPEM)
	if err != nil {
		return fmt.Errorf("the %s's certificate: %w", m.Role, err)
	}
	if name := strings.TrimPrefix(cert.Subject.CommonName, m.Prefix); name != m.Name {
		return fmt.Errorf("the data folder %s is of the %s %s, not %s: start it with --name %s, or choose another with --data-dir",
			dataDir, m.Role, name, m.Name, name)
	}
	return sameCluster(id, dataDir, token)
}

func sameCluster(id pki.Identity, dataDir, token string) error {
	t, err := pki.ParseToken(token)
	if err != nil {
		return nil
	}
	own, err := pki.Fingerprint(id.AuthorityPEM)
	if err != nil {
		return err
	}
	if own != t.Fingerprint {
		return fmt.Errorf("the data folder %s belongs to another cluster than the token: choose another folder with "+
			"--data-dir, or start without the token to stay in the folder's cluster", dataDir)
	}
	return nil
}
