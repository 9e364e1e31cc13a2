package cli

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAJoinedNodeNeedsNoTokenFile(t *testing.T) {
	dataDir := t.TempDir()
	n := nodeFlags{name: "a", tokenFile: filepath.Join(t.TempDir(), "gone")}
	if _, _, err := n.resolve(dataDir); err == nil {
		t.Error("a new node starts without its token file")
	}

	authority, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	pair, err := authority.Issue(pki.Subject{User: "a"}, time.Now())
	testkit.Must(t, err)
	testkit.Must(t, pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}.Save(filepath.Join(dataDir, identityDir)))
	if _, token, err := n.resolve(dataDir); token != "" || err != nil {
		t.Errorf("a node that has joined gets the token %q and the error %v", token, err)
	}
}
