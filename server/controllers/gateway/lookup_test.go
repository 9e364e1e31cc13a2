package gateway

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/server/controllers/controllertest"
)

func TestCertificateWithAByteOrderMarkIsValid(t *testing.T) {
	c := controllertest.New(t)
	secret := ingresstest.Certificate(t, "site", "example.com")
	for key, text := range secret.Data {
		secret.Data[key] = append([]byte("\ufeff"), text...)
	}
	c.Create(secret)
	look := newLookup(c.Store.View())
	look.checked = map[*corev1.Secret]error{}
	if err := look.Certificate(nameOf(secret)); err != nil {
		t.Error(err)
	}
}

func TestASecretOfTheClusterIsNoCertificate(t *testing.T) {
	c := controllertest.New(t)
	secret := ingresstest.Certificate(t, "holt-front-proxy", "example.com")
	secret.Namespace = "kube-system"
	c.Put(secret)
	look := newLookup(c.Store.View())
	look.checked = map[*corev1.Secret]error{}
	if look.Certificate(nameOf(secret)) == nil {
		t.Error("a Gateway may use the Secret")
	}
}
