package acmechallenge

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// SecretName is the Secret in kube-system whose values are JSON lists of challenges. The name must not begin with "holt-",
// because such Secrets are never sent to nodes.
const SecretName = "acme-challenges.holt.dev"

// The types of challenges.
const (
	HTTP = "http-01"
	ALPN = "tls-alpn-01"
)

// Challenge is one proof that the cluster serves a host.
type Challenge struct {
	Type string `json:"type"`
	Host string `json:"host"`
	// KeyAuthorization is the token, a dot, and the account's thumbprint.
	KeyAuthorization string `json:"keyAuthorization"`
}

// Responder answers challenges. Its zero value is ready, and it is safe for concurrent use.
type Responder struct {
	mu     sync.RWMutex
	secret *corev1.Secret
	http   map[[2]string]string               // by host and token
	alpn   map[string]func() *tls.Certificate // by host
}

// Set replaces the challenges with those of the Secret, which may be nil. Damaged entries are ignored.
func (r *Responder) Set(secret *corev1.Secret) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if secret == r.secret {
		return
	}
	r.secret = secret
	r.http = map[[2]string]string{}
	r.alpn = map[string]func() *tls.Certificate{}
	if secret == nil {
		return
	}
	for _, entry := range secret.Data {
		var challenges []Challenge
		if json.Unmarshal(entry, &challenges) != nil {
			continue
		}
		for _, c := range challenges {
			switch c.Type {
			case HTTP:
				token, _, _ := strings.Cut(c.KeyAuthorization, ".")
				r.http[[2]string{c.Host, token}] = c.KeyAuthorization
			case ALPN:
				r.alpn[c.Host] = sync.OnceValue(c.certificate) // created on demand, because the CA contacts only a few nodes
			}
		}
	}
}

// HTTP returns the body of /.well-known/acme-challenge/TOKEN. The host has no port.
func (r *Responder) HTTP(host, token string) (keyAuthorization string, ok bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	keyAuthorization, ok = r.http[[2]string{strings.ToLower(host), token}]
	return keyAuthorization, ok
}

// ALPN returns the certificate for a handshake with the protocol acme-tls/1, or nil.
func (r *Responder) ALPN(serverName string) *tls.Certificate {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if certificate := r.alpn[strings.ToLower(serverName)]; certificate != nil {
		return certificate()
	}
	return nil
}

// certificate creates the challenge certificate of RFC 8737, section 3. It returns nil if that fails, for example because
// the host is not valid in a certificate.
func (c Challenge) certificate() *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil
	}
	sum := sha256.Sum256([]byte(c.KeyAuthorization))
	acmeIdentifier := pkix.Extension{
		Id:       asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 31},
		Critical: true,
		Value:    append([]byte{asn1.TagOctetString, sha256.Size}, sum[:]...),
	}
	template := &x509.Certificate{
		Subject:         pkix.Name{CommonName: "ACME challenge"},
		DNSNames:        []string{c.Host},
		NotBefore:       time.Now().Add(-time.Hour),
		NotAfter:        time.Now().Add(24 * time.Hour),
		ExtraExtensions: []pkix.Extension{acmeIdentifier},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}
