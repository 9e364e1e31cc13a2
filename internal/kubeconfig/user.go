package kubeconfig

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
)

// The lifetimes that the cluster's signer grants.
const (
	minLifetime = 10 * time.Minute
	maxLifetime = 365 * 24 * time.Hour
)

var signingRequests = certificatesv1.SchemeGroupVersion.WithResource("certificatesigningrequests")

// User is the subject of a client certificate.
type User struct {
	Name     string
	Groups   []string
	Lifetime time.Duration
}

// Validate checks the names and the lifetime. It rejects names that begin with system:, because their permissions could not
// be taken away again.
func (u User) Validate() error {
	if u.Name == "" {
		return errors.New("missing flag --user NAME")
	}
	for _, name := range append([]string{u.Name}, u.Groups...) {
		if name == "" || name != strings.TrimSpace(name) || strings.ContainsFunc(name, unicode.IsControl) {
			return fmt.Errorf("invalid name %q: it must not be empty, begin or end with a space, or contain control characters", name)
		}
		if strings.HasPrefix(name, "system:") {
			return fmt.Errorf("%q is reserved for the cluster; choose another name, and bind a role such as cluster-admin to it", name)
		}
	}
	if u.Lifetime < minLifetime || u.Lifetime > maxLifetime {
		return fmt.Errorf("--ttl must be between 10m and 365d, but you passed %s", u.Lifetime)
	}
	return nil
}

// Issue generates a private key, and gets a certificate for it by creating and approving a CertificateSigningRequest. The
// key never leaves this machine.
// After an error the identity is incomplete, and a request that was created stays in the cluster.
func (u User) Issue(ctx context.Context, c *client.Client) (id pki.Identity, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if id.AuthorityPEM, err = c.Fetch(ctx, join.PathCA); err != nil {
		return id, err
	}

	r := &certificatesv1.CertificateSigningRequest{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "holt-kubeconfig-"},
		Spec: certificatesv1.CertificateSigningRequestSpec{
			SignerName:        certificatesv1.KubeAPIServerClientSignerName,
			ExpirationSeconds: new(int32(u.Lifetime / time.Second)),
			Usages:            []certificatesv1.KeyUsage{certificatesv1.UsageDigitalSignature, certificatesv1.UsageClientAuth},
		},
	}
	subject := pkix.Name{CommonName: u.Name, Organization: u.Groups}
	if r.Spec.Request, id.KeyPEM, err = pki.NewNamedRequest(subject); err != nil {
		return id, err
	}
	if err := c.Create(ctx, signingRequests, r); err != nil {
		return id, err
	}

	r.Status.Conditions = []certificatesv1.CertificateSigningRequestCondition{{
		Type: certificatesv1.CertificateApproved, Status: corev1.ConditionTrue, Reason: "HoltKubeconfig",
	}}
	if err := c.Update(ctx, signingRequests, r, "approval"); err != nil {
		return id, err
	}
	if id.CertPEM, err = awaitCertificate(ctx, c, r.Name); err != nil {
		return id, fmt.Errorf("the certificate was not issued: %w; see kubectl describe csr %s", err, r.Name)
	}
	return id, nil
}

func awaitCertificate(ctx context.Context, c *client.Client, name string) ([]byte, error) {
	for {
		var r certificatesv1.CertificateSigningRequest
		if err := c.Get(ctx, signingRequests, "", name, &r); err != nil {
			return nil, err
		}
		if len(r.Status.Certificate) > 0 {
			return r.Status.Certificate, nil
		}
		for _, condition := range r.Status.Conditions {
			if condition.Type == certificatesv1.CertificateFailed {
				return nil, errors.New(condition.Message)
			}
		}
		if !sleep.For(ctx, 100*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}
