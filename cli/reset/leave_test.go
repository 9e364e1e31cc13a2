package reset

import (
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

// Another cluster, or a machine that has replaced this one, may use this machine's name.
func TestNamesakesStay(t *testing.T) {
	authority, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	pair, err := authority.Issue(pki.Subject{User: "system:node:a"}, time.Now())
	testkit.Must(t, err)
	role := machine.Role{Settings: map[string]string{"data-dir": t.TempDir()}}
	testkit.Must(t, pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}.Save(role.Path("tls")))
	clusterOf := func(authority []byte) *cluster {
		answers := map[string][]byte{
			join.PathCA:       authority,
			join.PathMembers:  []byte(`{"leader": "a", "members": [{"name": "a", "address": "192.0.2.9:6443"}, {"name": "b", "alive": true}]}`),
			"/api/v1/nodes/a": []byte(`{"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.9"}]}}`),
		}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write(answers[r.URL.Path]) }))
		t.Cleanup(server.Close)
		api, err := client.New([]string{server.URL}, &tls.Config{}, "test")
		testkit.Must(t, err)
		t.Cleanup(api.Close)
		return &cluster{api: api, admin: true}
	}
	if _, err := clusterOf([]byte("another")).certificate(t.Context(), role); !errors.Is(err, errOtherCluster) {
		t.Errorf("with another authority: %v", err)
	}
	var p plan
	c := clusterOf(authority.CertPEM)
	cert, err := c.certificate(t.Context(), role)
	testkit.Must(t, err)
	removal, _, err := c.planRemoval(t.Context(), &p, role, true)
	testkit.Must(t, errors.Join(err, c.planDrain(t.Context(), &p, cert, time.Minute)))
	c.planNodeDeletion(&p)
	if steps := append(removal, p.steps...); len(steps) > 0 {
		t.Errorf("planned for the other machine: %+v", steps)
	}
}
