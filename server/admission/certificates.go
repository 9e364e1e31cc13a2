package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

// Authorizer decides what a user may do.
type Authorizer interface {
	Authorize(ctx context.Context, a auth.Attributes) (allowed bool, reason string)
}

// Certificates returns the step that records the requesting user in a new CertificateSigningRequest. It also checks that a
// user who approves or signs a request, or attests a ClusterTrustBundle, has that verb on the resource "signers" for the
// signer. Kubernetes spreads this over three admission plugins and the kind itself.
func Certificates(authz Authorizer, now func() time.Time) Step {
	c := certificates{authz, now}
	return func(ctx context.Context, a *Attributes) error {
		var err error
		switch next := a.Object.(type) {
		case *certificatesv1.CertificateSigningRequest:
			err = c.request(ctx, a, next)
		case *certificatesv1.PodCertificateRequest:
			err = c.podRequest(ctx, a, next)
		case *certificatesv1.ClusterTrustBundle:
			err = c.bundle(ctx, a, next)
		}
		if err != nil {
			return apierrors.NewForbidden(a.Kind.GroupResource(), a.Name, err)
		}
		return nil
	}
}

type certificates struct {
	authz Authorizer
	now   func() time.Time
}

func (c certificates) request(ctx context.Context, a *Attributes, r *certificatesv1.CertificateSigningRequest) error {
	old, _ := a.Old.(*certificatesv1.CertificateSigningRequest)
	switch {
	case old == nil:
		setRequester(r, a.User)
		return rejectPrivilegedGroups(r)
	case a.Subresource == "approval":
		defaultConditionTimes(r, old, c.now())
		if !c.mayUseSigner(ctx, a.User, "approve", old.Spec.SignerName) {
			return fmt.Errorf("user not permitted to approve requests with signerName %q", old.Spec.SignerName)
		}
	case a.Subresource == "status" && !equality.Semantic.DeepEqual(r.Status, old.Status):
		defaultConditionTimes(r, old, c.now())
		if !c.mayUseSigner(ctx, a.User, "sign", old.Spec.SignerName) {
			return fmt.Errorf("user not permitted to sign requests with signerName %q", old.Spec.SignerName)
		}
	}
	return nil
}

func setRequester(r *certificatesv1.CertificateSigningRequest, u auth.User) {
	r.Spec.Username = u.Name
	r.Spec.UID = u.UID
	r.Spec.Groups = slices.Clone(u.Groups)
	for key, values := range u.Extra {
		if r.Spec.Extra == nil {
			r.Spec.Extra = map[string]certificatesv1.ExtraValue{}
		}
		r.Spec.Extra[key] = slices.Clone(values)
	}
}

// rejectPrivilegedGroups rejects a request for a client certificate in one of the groups that may do everything.
func rejectPrivilegedGroups(r *certificatesv1.CertificateSigningRequest) error {
	if r.Spec.SignerName != certificatesv1.KubeAPIServerClientSignerName {
		return nil
	}
	csr, err := kinds.ParseSigningRequest(r.Spec.Request)
	if err != nil {
		return fmt.Errorf("failed to parse CSR: %w", err)
	}
	for _, group := range []string{auth.AdminGroup, auth.ServersGroup} {
		if slices.Contains(csr.Subject.Organization, group) {
			return fmt.Errorf("use of %s signer with %s group is not allowed", r.Spec.SignerName, group)
		}
	}
	return nil
}

// defaultConditionTimes fills in the timestamps that the client left out of the conditions.
func defaultConditionTimes(r, old *certificatesv1.CertificateSigningRequest, at time.Time) {
	now := metav1.NewTime(at.Truncate(time.Second))
	for i := range r.Status.Conditions {
		c := &r.Status.Conditions[i]
		if c.LastUpdateTime.IsZero() {
			c.LastUpdateTime = now
		}
		for _, before := range old.Status.Conditions {
			if c.LastTransitionTime.IsZero() && before.Type == c.Type && before.Status == c.Status {
				c.LastTransitionTime = before.LastTransitionTime
			}
		}
		if c.LastTransitionTime.IsZero() {
			c.LastTransitionTime = now
		}
	}
}

func (c certificates) bundle(ctx context.Context, a *Attributes, b *certificatesv1.ClusterTrustBundle) error {
	signer := b.Spec.SignerName
	if old, ok := a.Old.(*certificatesv1.ClusterTrustBundle); ok && equality.Semantic.DeepEqual(old.Spec, b.Spec) {
		return nil
	}
	if signer != "" && !c.mayUseSigner(ctx, a.User, "attest", signer) {
		return errors.New("user not permitted to attest for signerName " + `"` + signer + `"`)
	}
	return nil
}

// mayUseSigner reports whether the user has the verb on the signer, or on all signers of its domain.
func (c certificates) mayUseSigner(ctx context.Context, u auth.User, verb, signer string) bool {
	domain, _, _ := strings.Cut(signer, "/")
	for _, name := range []string{signer, domain + "/*"} {
		request := auth.Attributes{
			User:            u,
			Verb:            verb,
			Group:           certificatesv1.GroupName,
			Version:         "*",
			Resource:        "signers",
			Name:            name,
			ResourceRequest: true,
		}
		if allowed, _ := c.authz.Authorize(ctx, request); allowed {
			return true
		}
	}
	return false
}
