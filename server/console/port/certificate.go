package port

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/console/login"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// certificates caches the port's certificate until its sources change.
type certificates struct {
	secret fsm.Key // has no name without --console-tls-secret

	mu     sync.Mutex
	key    login.Key // guarded by mu, like from and cached
	from   *corev1.Secret
	cached certificate
}

type certificate struct {
	tls.Certificate
	// whySelfSigned is empty for the certificate of the Secret.
	whySelfSigned string
}

// warning says why a browser will not trust the certificate, as far as the server can tell.
func (c certificate) warning(host string) string {
	switch {
	case c.whySelfSigned != "":
		return c.whySelfSigned
	case time.Now().After(c.Leaf.NotAfter):
		return "the certificate in --console-tls-secret has expired"
	case c.Leaf.VerifyHostname(host) != nil:
		return fmt.Sprintf("the certificate is not valid for %s; set --console-host on the servers to a host name that it covers", host)
	}
	return ""
}

func (c *certificates) current(v fsm.View) (certificate, error) {
	key, err := login.KeyOf(v)
	if err != nil {
		return certificate{}, err
	}
	secret := sitefeed.Secret(v, c.secret.Namespace, c.secret.Name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if key != c.key || secret != c.from {
		loaded, err := c.load(key, secret)
		if err != nil {
			return certificate{}, err
		}
		c.key = key
		c.from = secret
		c.cached = loaded
	}
	return c.cached, nil
}

func (c *certificates) load(key login.Key, secret *corev1.Secret) (loaded certificate, err error) {
	name := c.secret.Namespace + "/" + c.secret.Name
	switch {
	case c.secret.Name == "":
		loaded.whySelfSigned = "the server has no --console-tls-secret"
	case secret == nil:
		loaded.whySelfSigned = fmt.Sprintf("the TLS Secret %s does not exist", name)
	default:
		loaded.Certificate, err = tls.X509KeyPair(secret.Data[corev1.TLSCertKey], secret.Data[corev1.TLSPrivateKeyKey])
		if err == nil {
			return loaded, nil
		}
		// An unusable Secret is not an error. The port falls back to the self-signed certificate and records why.
		loaded.whySelfSigned = fmt.Sprintf("the Secret %s does not contain a valid tls.crt and tls.key pair", name)
	}
	loaded.Certificate, err = selfSigned(key)
	return loaded, err
}

// selfSigned makes the same certificate on every server, so a browser's exception survives a move of the virtual IP.
// The certificate is not a CA and is not valid for any real host, so trusting it puts no website at risk.
func selfSigned(key login.Key) (tls.Certificate, error) {
	scalar := key.For("certificate key")
	serial := key.For("certificate serial")
	scalar[0] >>= 1 // below the order of the curve
	private, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar[:])
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{
		SerialNumber:          new(big.Int).SetBytes(serial[:16]),
		Subject:               pkix.Name{CommonName: "Holt console"},
		DNSNames:              []string{"holt-console.invalid"},
		BasicConstraintsValid: true,
		NotBefore:             time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:              time.Date(2125, 1, 1, 0, 0, 0, 0, time.UTC),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(nil, template, template, private.Public(), private) // without randomness, RFC 6979 makes the signature deterministic
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}, nil
}
