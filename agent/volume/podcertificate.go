package volume

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// certificateRetryDelay is the delay between two steps of a renewal.
const certificateRetryDelay = 10 * time.Second

// credential is the key and certificate of one podCertificate source, and the request for their successors.
type credential struct {
	key, chain     []byte // PEM; nil until the first certificate is issued
	renew, expires time.Time

	nextKey, stub []byte // nil between renewals
	request       string // empty until the PodCertificateRequest exists
}

// podCertificate adds the files of a key and its certificate. It never waits for the signer: it fails until the first
// certificate is issued. During a renewal the old certificate stays, as long as it is valid.
func (b *bundle) podCertificate(ctx context.Context, source int, want *corev1.PodCertificateProjection, mode *int32) error {
	id := sourceKey{b.volume, source}
	now := time.Now()
	c := b.set.credentials[id]
	if c == nil {
		c = &credential{}
		b.set.credentials[id] = c
	}
	if !now.Before(c.renew) {
		// While the old certificate is valid, an error is dropped, and the renewal is retried after certificateRetryDelay.
		if err := c.advance(ctx, b.set.node.Certificates, b.pod, want); err != nil && !now.Before(c.expires) {
			return err
		}
		if !now.Before(c.renew) {
			c.renew = now.Add(certificateRetryDelay)
		}
	}
	if c.renew.Before(b.next) {
		b.next = c.renew
	}
	var err error
	for path, content := range map[string][]byte{
		want.KeyPath: c.key, want.CertificateChainPath: c.chain, want.CredentialBundlePath: slices.Concat(c.key, c.chain),
	} {
		if path != "" {
			err = errors.Join(err, b.addPrivate(path, content, mode))
		}
	}
	return err
}

// advance takes the next steps towards a new certificate. It returns nil once the credential holds that certificate. After
// an error, it keeps the old certificate and its progress, and the next call resumes from there.
func (c *credential) advance(ctx context.Context, api Certificates, pod *corev1.Pod, want *corev1.PodCertificateProjection) (err error) {
	if c.nextKey == nil {
		if c.nextKey, c.stub, err = keyAndStub(want.KeyType); err != nil {
			return err
		}
	}
	if c.request == "" {
		if c.request, err = api.RequestCertificate(ctx, pod, want, c.stub); err != nil {
			return fmt.Errorf("request a certificate: %w", err)
		}
	}
	r, err := api.CertificateRequest(ctx, pod.Namespace, c.request)
	if apierrors.IsNotFound(err) { // the servers delete old requests, including denied ones
		c.request = ""
	}
	if err != nil {
		return err
	}
	s := &r.Status
	if len(s.Conditions) == 0 {
		return fmt.Errorf("waiting for the signer %s to issue PodCertificateRequest %s", want.SignerName, c.request)
	}
	outcome := s.Conditions[0]
	if outcome.Type != certificatesv1.PodCertificateRequestConditionTypeIssued || s.BeginRefreshAt == nil || s.NotAfter == nil {
		return fmt.Errorf("PodCertificateRequest %s is %s: %s: %s", c.request, outcome.Type, outcome.Reason, outcome.Message)
	}
	var chain []byte
	block, rest := pem.Decode([]byte(s.CertificateChain))
	for block != nil {
		chain = append(chain, pem.EncodeToMemory(block)...)
		block, rest = pem.Decode(rest)
	}
	*c = credential{key: c.nextKey, chain: chain, renew: s.BeginRefreshAt.Time, expires: s.NotAfter.Time}
	return nil
}

// keyAndStub returns a new private key as PEM, and an empty PKCS#10 request that proves its possession.
func keyAndStub(keyType string) (keyPEM, stub []byte, err error) {
	key, err := generateKey(keyType)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, err
	}
	if stub, err = x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key); err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), stub, nil
}

func generateKey(keyType string) (crypto.Signer, error) {
	switch keyType {
	case "RSA3072":
		return rsa.GenerateKey(rand.Reader, 3072)
	case "RSA4096":
		return rsa.GenerateKey(rand.Reader, 4096)
	case "ECDSAP256":
		return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	case "ECDSAP384":
		return ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	case "ECDSAP521":
		return ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
	case "ED25519":
		_, key, err := ed25519.GenerateKey(rand.Reader)
		return key, err
	}
	return nil, fmt.Errorf("unknown keyType %q", keyType)
}
