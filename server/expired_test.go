package server_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/listener"
)

func yearsFromNow(years int) time.Time { return time.Now().AddDate(years, 0, 0) }

func authorityOf(t *testing.T, c server.Config) *pki.Authority {
	t.Helper()
	var secret corev1.Secret
	testkit.Must(t, api(t, c).Get(t.Context(), secrets, "kube-system", "holt-cluster", &secret))
	ca, err := pki.LoadAuthority(secret.Data["ca.crt"], secret.Data["ca.key"])
	testkit.Must(t, err)
	return ca
}

// reissue returns the identity with a certificate that the CA issued at the given time.
func reissue(t *testing.T, ca *pki.Authority, id pki.Identity, issued time.Time) pki.Identity {
	t.Helper()
	old, err := pki.ParseCertificate(id.CertPEM)
	testkit.Must(t, err)
	csr, key, err := pki.NewRequest()
	testkit.Must(t, err)
	cert, err := ca.Renew(old, csr, issued)
	testkit.Must(t, err)
	return pki.NewIdentity(pki.Pair{CertPEM: cert, KeyPEM: key}, id.Trust())
}

// redateServer replaces the certificate and the kubeconfig of a stopped server with ones that were issued at the given time.
func redateServer(t *testing.T, ca *pki.Authority, c server.Config, issued time.Time) {
	t.Helper()
	dir := filepath.Join(c.DataDir, "tls")
	id, err := pki.LoadIdentity(dir)
	testkit.Must(t, err)
	testkit.Must(t, reissue(t, ca, id, issued).Save(dir))
	redateKubeconfig(t, ca, c, issued)
}

func redateKubeconfig(t *testing.T, ca *pki.Authority, c server.Config, issued time.Time) {
	t.Helper()
	pair, err := ca.Issue(pki.Subject{User: "admin", Groups: []string{auth.AdminGroup}}, issued)
	testkit.Must(t, err)
	content := pki.Identity{Pair: pair, AuthorityPEM: ca.CertPEM}.Kubeconfig("https://"+hostPort(c), "admin")
	testkit.Must(t, os.WriteFile(filepath.Join(c.DataDir, "admin.kubeconfig"), content, 0o600))
}

func TestServersRenewBeforeRaftStarts(t *testing.T) {
	t.Parallel()
	s1 := config(t, "s1")
	stop1 := run(t, s1)
	s2 := joining(t, s1, "s2")
	s3 := joining(t, s1, "s3")
	stop2 := run(t, s2)
	stop3 := run(t, s3)
	keepNote(t, s1)
	ca := authorityOf(t, s1)
	stop3()
	stop2()
	stop1()
	for _, years := range []int{-2, 1} {
		for _, c := range []server.Config{s1, s2, s3} {
			redateServer(t, ca, c, yearsFromNow(years))
		}
		stop := runTogether(t, s1, s2, s3)
		checkAddresses(t, s1, s2, s3)
		testkit.Must(t, api(t, s3).Get(t.Context(), configMaps, "default", "kept", &corev1.ConfigMap{}))
		stop()
	}
}

func TestAnInvalidKubeconfigIsRenewedAlone(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	stop := run(t, c)
	keepNote(t, c)
	testkit.Must(t, rotateKeys(t, c, true, holtapi.KeyCA)) // the log starts with a CA that is useless now
	ca := authorityOf(t, c)
	for _, years := range []int{-2, 1} {
		stop()
		redateKubeconfig(t, ca, c, yearsFromNow(years))
		stop = run(t, c)
		testkit.Must(t, api(t, c).Get(t.Context(), configMaps, "default", "kept", &corev1.ConfigMap{}))
	}
}

// A removed server has the CA's key, so only the record of its removal keeps it out.
func TestARemovedServerStaysOutAfterRenewing(t *testing.T) {
	t.Parallel()
	s1 := config(t, "s1")
	run(t, s1)
	s2 := joining(t, s1, "s2")
	ended := start(t, s2)
	testkit.Must(t, api(t, s1).Do(t.Context(), client.Request{Method: http.MethodDelete, Path: join.PathMembers + "/s2"}, nil))
	endsWith(t, ended, "was removed from the cluster")
	redateServer(t, authorityOf(t, s1), s2, yearsFromNow(-2))
	endsWith(t, start(t, s2), "was removed from the cluster")
	if all := members(t, api(t, s1)); len(all) != 1 {
		t.Errorf("the members are %+v", all)
	}
}

// joinedAgent joins an agent, but does not register its Node.
func joinedAgent(t *testing.T, c server.Config, name string) pki.Identity {
	t.Helper()
	token, err := pki.ParseToken(readToken(t, c, "agent-token"))
	testkit.Must(t, err)
	id, _, err := join.Join(t.Context(), api(t, c).Servers(), join.Applicant{Token: token, Name: name, Address: "192.0.2.9"})
	testkit.Must(t, err)
	return id
}

// registerNode creates the Node of the agent with this identity.
func registerNode(t *testing.T, c server.Config, name string, id pki.Identity) {
	t.Helper()
	cert, err := pki.ParseCertificate(id.CertPEM)
	testkit.Must(t, err)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{pki.MachineAnnotation: pki.MachineID(cert)}}}
	testkit.Must(t, api(t, c).Create(t.Context(), corev1.SchemeGroupVersion.WithResource("nodes"), node))
}

// readNodeAs reads the Node n1 as a running agent does.
func readNodeAs(t *testing.T, c server.Config, id pki.Identity) error {
	t.Helper()
	holder, err := pki.NewHolder(id)
	testkit.Must(t, err)
	agent, err := client.NewFollowing([]string{"https://" + hostPort(c)}, holder.ClientTLS, "test")
	testkit.Must(t, err)
	defer agent.Close()
	_, err = agent.Fetch(t.Context(), "/api/v1/nodes/n1")
	return err
}

func TestAnExpiredCertificateIsOnlyGoodForItsRenewal(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	ca := authorityOf(t, c)
	agent := joinedAgent(t, c, "n1")
	registerNode(t, c, "n1", agent)
	own, err := pki.LoadIdentity(filepath.Join(c.DataDir, "tls"))
	testkit.Must(t, err)
	for _, years := range []int{-2, 1} {
		invalid := reissue(t, ca, agent, yearsFromNow(years))
		// The API, the feeds, the registry and Raft share one port, so a failed handshake keeps a client from all of them.
		for _, protocol := range listener.Protocols {
			checkHandshakeFails(t, c, invalid, protocol)
			checkHandshakeFails(t, c, reissue(t, ca, own, yearsFromNow(years)), protocol)
		}
		csr, key, err := pki.NewRequest()
		testkit.Must(t, err)
		cert, err := join.RenewExpired(t.Context(), api(t, c).Servers(), invalid, csr)
		testkit.Must(t, err)
		testkit.Must(t, readNodeAs(t, c, pki.NewIdentity(pki.Pair{CertPEM: cert, KeyPEM: key}, agent.Trust())))
	}
}

func checkHandshakeFails(t *testing.T, c server.Config, id pki.Identity, protocol string) {
	t.Helper()
	config, err := id.ClientTLS()
	testkit.Must(t, err)
	config.NextProtos = []string{protocol}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", hostPort(c))
	testkit.Must(t, err)
	defer conn.Close()
	testkit.Must(t, conn.SetReadDeadline(time.Now().Add(patience)))
	// In TLS 1.3, the client learns of the rejection at its first read.
	if _, err := io.ReadFull(conn, make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "expired certificate") {
		t.Errorf("%s: got %v, want a rejected certificate", protocol, err)
	}
}

func TestAnAgentThatMissedARotationLearnsIt(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	agent := joinedAgent(t, c, "n1")
	expired := reissue(t, authorityOf(t, c), agent, yearsFromNow(-2))
	// The Node comes after the rotation, which would otherwise wait for the silent agent in each phase.
	testkit.Must(t, rotateKeys(t, c, true, holtapi.KeyCA))
	registerNode(t, c, "n1", agent)
	// The server's alert can get lost if the connection is reset first, and agents retry in that case.
	eventually(t, func() bool { return client.IsUnknownAuthority(readNodeAs(t, c, agent)) })
	csr, _, err := pki.NewRequest()
	testkit.Must(t, err)
	_, err = join.RenewExpired(t.Context(), api(t, c).Servers(), expired, csr)
	if !errors.Is(err, join.ErrRefused) || !strings.Contains(err.Error(), "missed a rotation") {
		t.Errorf("the renewal of a certificate from the replaced CA: %v", err)
	}
}

func TestAServerWithoutAQuorumExitsWhenItsCertificateExpires(t *testing.T) {
	t.Parallel()
	s1 := config(t, "s1")
	stop1 := run(t, s1)
	s2 := joining(t, s1, "s2")
	s3 := joining(t, s1, "s3")
	stop2 := run(t, s2)
	stop3 := run(t, s3)
	ca := authorityOf(t, s1)
	stop3()
	stop2()
	stop1()
	const lifetime = 365 * 24 * time.Hour
	redateServer(t, ca, s1, time.Now().Add(10*time.Second-lifetime))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := server.Run(ctx, s1); err == nil || !strings.Contains(err.Error(), "start the server again") {
		t.Errorf("the server exited with: %v", err)
	}
}
