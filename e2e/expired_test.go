package e2e

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

// TestExpiredCertificates stops all processes of a cluster, and gives them the certificates that they would have after two
// years. The agent starts first, and has no token that works.
func TestExpiredCertificates(t *testing.T) {
	mostlyWaiting(t)
	const namespace = "expired"
	c := ownCluster(t, harness.Size{Servers: 3, Agents: 1})
	agent := c.Agents()[0]
	port := whoamiIn(t, c, namespace, 1)
	pods, err := c.AwaitPods(within(t, bound), namespace, "", 1, nil)
	testkit.Must(t, err)
	var keys corev1.Secret
	testkit.Must(t, c.API.Get(within(t, bound), corev1.SchemeGroupVersion.WithResource("secrets"), "kube-system", "holt-cluster", &keys))
	ca, err := pki.LoadAuthority(keys.Data["ca.crt"], keys.Data["ca.key"])
	testkit.Must(t, err)
	kubectl(t, c, "delete", "secret", "-n", "kube-system", "--field-selector=type=holt.dev/join-token")

	hosts := append(c.Servers(), agent)
	for _, host := range hosts {
		testkit.Must(t, c.Local.KillProcess(within(t, bound), host.Name))
	}
	for _, host := range hosts {
		expireCertificate(t, ca, filepath.Join(c.Local.DataDir(host.Name), "tls"))
	}

	testkit.Must(t, c.Local.Start(within(t, bound), agent.Name))
	testkit.Must(t, harness.Await(within(t, bound), "the agent starts without a server", func(context.Context) error {
		log, err := os.ReadFile(c.Local.LogFile(agent.Name))
		if err == nil && !bytes.Contains(log, []byte("continuing with the node's last registration")) {
			return errors.New("it is still waiting")
		}
		return err
	}))
	for _, server := range c.Servers() {
		testkit.Must(t, c.Local.Start(within(t, bound), server.Name))
	}
	_, err = c.Leader(within(t, bound))
	testkit.Must(t, err)

	// Only an agent that reaches the API can start a second pod.
	kubectl(t, c, "scale", "-n", namespace, "deployment/whoami", "--replicas=2")
	after, err := c.AwaitPods(within(t, 2*bound), namespace, "", 2, nil)
	testkit.Must(t, err)
	_, err = harness.AwaitAnswers(within(t, bound), nodeURL(agent, port), 2)
	testkit.Must(t, err)
	if first := harness.Lives(pods)[0]; !slices.Contains(harness.Lives(after), first) {
		t.Errorf("the first pod was %s, and the pods are %s", first, harness.Lives(after))
	}
}

// expireCertificate replaces the certificate in the directory with one that expired a year ago.
func expireCertificate(t *testing.T, ca *pki.Authority, dir string) {
	t.Helper()
	id, err := pki.LoadIdentity(dir)
	testkit.Must(t, err)
	old, err := pki.ParseCertificate(id.CertPEM)
	testkit.Must(t, err)
	csr, key, err := pki.NewRequest()
	testkit.Must(t, err)
	cert, err := ca.Renew(old, csr, time.Now().AddDate(-2, 0, 0))
	testkit.Must(t, err)
	testkit.Must(t, pki.NewIdentity(pki.Pair{CertPEM: cert, KeyPEM: key}, id.Trust()).Save(dir))
}
