package identity

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

func TestOnlyARejectedAgentWithoutAnIdentityIsToldToCheckItsDisk(t *testing.T) {
	c, servers := joined(t, -2, rejectingAll)
	fingerprint, err := pki.Fingerprint(servers[0].ca.CertPEM)
	testkit.Must(t, err)
	token, err := pki.NewToken(pki.RoleAgent, fingerprint)
	testkit.Must(t, err)
	c.Token = token.String()
	_, err = Open(t.Context(), c)
	if err == nil || strings.Contains(err.Error(), "mounted") {
		t.Errorf("with an identity: %v", err)
	}

	c.DataDir = t.TempDir()
	_, err = Open(t.Context(), c)
	want := regexp.MustCompile(regexp.QuoteMeta(c.DataDir) + " has no node identity.* disk is mounted.*the name is taken$")
	if !errors.Is(err, join.ErrRefused) || !want.MatchString(err.Error()) {
		t.Errorf("without an identity: %v", err)
	}
}
