package acme

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// The annotations of a TLS Secret that this package wrote.
const (
	fingerprintAnnotation = "holt.dev/acme-fingerprint"
	directoryAnnotation   = "holt.dev/acme-directory"
)

// certificate is the content of a TLS Secret. leaf is nil if the Secret is missing or damaged.
type certificate struct {
	leaf                        *x509.Certificate
	key, fingerprint, directory string
}

// fingerprint includes the Secret's name, so that a copy of the Secret counts as the user's.
func fingerprint(secret fsm.Key, chain []byte) string {
	return acmestate.Hash(secret.Namespace, secret.Name, string(chain))
}

// readCertificate reads a Secret, which may be nil, and reports whether this package may write it.
func readCertificate(o *fsm.Object) (c certificate, writable bool) {
	if o == nil {
		return c, true
	}
	s := o.Value.(*corev1.Secret)
	chain := s.Data[corev1.TLSCertKey]
	key := s.Data[corev1.TLSPrivateKeyKey]
	sum := s.Annotations[fingerprintAnnotation]
	if sum != fingerprint(o.Key, chain) || s.Annotations["cert-manager.io/certificate-name"] != "" {
		return c, false
	}
	// An invalid key pair counts as no certificate, so a new one is ordered.
	if pair, err := routing.KeyPair(chain, key); err == nil {
		c = certificate{leaf: pair.Leaf, key: string(key), fingerprint: sum, directory: s.Annotations[directoryAnnotation]}
	}
	return c, true
}

// tlsSecret returns a copy of old with the chain and the key, or a new Secret if old is nil.
func tlsSecret(name fsm.Key, old *fsm.Object, chain []byte, key, directory string) *corev1.Secret {
	s := editable(name, old, corev1.SecretTypeTLS)
	s.Data[corev1.TLSCertKey] = chain
	s.Data[corev1.TLSPrivateKeyKey] = []byte(key)
	metav1.SetMetaDataAnnotation(&s.ObjectMeta, fingerprintAnnotation, fingerprint(name, chain))
	metav1.SetMetaDataAnnotation(&s.ObjectMeta, directoryAnnotation, directory)
	return s
}

// covered returns the hosts for which leaf is valid. leaf may be nil.
func covered(leaf *x509.Certificate, hosts []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return leaf == nil || leaf.VerifyHostname(host) != nil })
}

// lastPart returns the time at which one nth of the lifetime is left.
func lastPart(leaf *x509.Certificate, n time.Duration) time.Time {
	return leaf.NotAfter.Add(-leaf.NotAfter.Sub(leaf.NotBefore) / n)
}

func newKey() (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	der, err := x509.MarshalECPrivateKey(key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})), err
}

func parseKey(text string) (*ecdsa.PrivateKey, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil, errors.New("the key is not PEM")
	}
	return x509.ParseECPrivateKey(block.Bytes)
}
