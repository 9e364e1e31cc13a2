package check

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAdviceForInvalidCertificates(t *testing.T) {
	now := time.Now()
	longAgo := now.AddDate(-2, 0, 0)
	nextYear := now.AddDate(1, 0, 0)
	for _, tc := range []struct {
		role            string
		founded, issued time.Time
		want            string
	}{
		{machine.Server, longAgo, longAgo, "start the server; it renews"},
		{machine.Server, longAgo, nextYear, "start the server; it renews"},
		{machine.Agent, longAgo, longAgo, "start the agent; it renews"},
		{machine.Agent, nextYear, nextYear, "clock is wrong"},
	} {
		ca, err := pki.NewAuthority(tc.founded)
		testkit.Must(t, err)
		pair, err := ca.Issue(pki.Subject{User: "n1"}, tc.issued)
		testkit.Must(t, err)
		dir := t.TempDir()
		testkit.Must(t, pki.Identity{Pair: pair, AuthorityPEM: ca.CertPEM}.Save(filepath.Join(dir, "tls")))
		role := machine.Role{Name: tc.role, Present: true, Settings: map[string]string{"data-dir": dir}}
		id, _, err := role.Identity()
		testkit.Must(t, err)
		if got := renewalAdvice(role.Name, id.Trust()); !strings.Contains(got, tc.want) {
			t.Errorf("%s, issued at %s: got %q, want %q", tc.role, tc.issued, got, tc.want)
		}
	}
}
