package rootca_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"testing"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/rootca"
)

func TestTheTrustBundleHoldsOnlyThePresentCA(t *testing.T) {
	c := ct.New(t)
	c.Create(ct.Pod("plain", nil))
	c.SetCA("")
	loop := c.Loop(rootca.NewTrustBundle())
	c.Idle(loop) // the cluster can still go back to the release
	pod := ct.Pod("mounts", nil)
	pod.Spec.Volumes = []corev1.Volume{{Name: "trust", VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
		Sources: []corev1.VolumeProjection{{ClusterTrustBundle: &corev1.ClusterTrustBundleProjection{Name: new("any"), Path: "ca.crt"}}}}}}}
	c.Create(pod)
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true}
	for range 2 { // each certificate gets a random serial number
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		c.SetCA(string(ca))
		c.Settle(nil, loop)
		if got := ct.List[*certificatesv1.ClusterTrustBundle](c); len(got) != 1 || got[0].Spec.TrustBundle != string(ca) {
			t.Fatalf("bundles: %v", got)
		}
	}
	c.SetCA("") // without the cluster's keys, the bundle stays
	c.Idle(loop)
}
