package reset

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// The cluster does not answer, as when somebody resets a server in order to restore it.
func TestTheOnlyKeysStay(t *testing.T) {
	ns := nstest.New(t)
	dir := t.TempDir()
	m := machine.Machine{Server: machine.Role{Name: machine.Server, Present: true, Settings: map[string]string{"data-dir": dir}}}
	reset := func() string {
		var out strings.Builder
		testkit.Must(t, ns.Do(func() error { return Run(t.Context(), m, Options{Yes: true, Force: true, Out: &out}) }))
		return out.String()
	}
	for _, keys := range []string{"first", "second"} { // two clusters, one after the other
		shell(t, dir, "mkdir raft; touch lock; printf "+keys+" >keyring.json")
		if out := reset(); !strings.Contains(out, "backups need these keys") {
			t.Errorf("the reset says:\n%s", out)
		}
	}
	if out := reset(); strings.Count(out, "backups need these keys") != 2 {
		t.Errorf("a further reset says:\n%s", out)
	}
	left, err := filepath.Glob(dir + "/*")
	testkit.Must(t, err)
	for i, path := range left {
		content, err := os.ReadFile(path)
		testkit.Must(t, err)
		left[i] = string(content)
	}
	slices.Sort(left)
	if !slices.Equal(left, []string{"first", "second"}) {
		t.Errorf("the folder has files with %q", left)
	}
}

// A removed server has missed the later rotations, so the cluster may have dropped the keys of its backups.
func TestTheKeysOfARemovedServerStay(t *testing.T) {
	server := machine.Role{Name: machine.Server, Present: true, Settings: map[string]string{"data-dir": t.TempDir()}}
	authority, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	pair, err := authority.Issue(pki.Subject{User: "a", Groups: []string{pki.ServersGroup}, IPs: []net.IP{{127, 0, 0, 1}}}, time.Now())
	testkit.Must(t, err)
	id := pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}
	testkit.Must(t, id.Save(server.Path("tls")))
	answers := map[string][]byte{join.PathCA: authority.CertPEM, join.PathMembers: []byte(`{"leader": "b", "members": [{"name": "b"}]}`)}
	cluster := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write(answers[r.URL.Path]) }))
	cluster.TLS, err = id.ServerTLS()
	testkit.Must(t, err)
	cluster.StartTLS()
	defer cluster.Close()
	testkit.Must(t, os.WriteFile(server.Path("admin.kubeconfig"), id.Kubeconfig(cluster.URL, "a"), 0o600))
	shell(t, server.Path(""), "mkdir raft; touch lock keyring.json")

	var out strings.Builder
	testkit.Must(t, Run(t.Context(), machine.Machine{Server: server}, Options{DryRun: true, Out: &out}))
	if !strings.Contains(out.String(), "backups need these keys") {
		t.Errorf("the reset says:\n%s", &out)
	}
}

func TestADataDirectoryThatCannotBeExaminedDoesNotCountAsEmpty(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "loop")
	testkit.Must(t, os.Symlink(dir, dir))
	server := machine.Role{Name: machine.Server, Present: true, Settings: map[string]string{"data-dir": dir}}
	if err := planKeys(&plan{}, server); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("planKeys returned %v, want ELOOP", err)
	}
	if _, err := planLeaving(t.Context(), &plan{}, machine.Machine{Server: server}, Options{}); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("planLeaving returned %v, want ELOOP", err)
	}
}
