package gateway

import (
	"cmp"
	"crypto/x509"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	v1 "sigs.k8s.io/gateway-api/apis/v1"
)

// references resolves references as far as the ReferenceGrants allow.
type references struct {
	lookup Lookup
	grants map[string][]*v1.ReferenceGrant // by namespace
}

// referrer is the kind and the namespace of an object that refers to another.
type referrer struct{ kind, namespace string }

func newReferences(lookup Lookup, grants []*v1.ReferenceGrant) *references {
	r := &references{lookup, map[string][]*v1.ReferenceGrant{}}
	for _, g := range grants {
		r.grants[g.Namespace] = append(r.grants[g.Namespace], g)
	}
	return r
}

// target returns the full name of an object of the core group, and a problem if the reference needs a grant.
func (r *references) target(from referrer, kind v1.Kind, namespace *v1.Namespace, name v1.ObjectName) (types.NamespacedName, *problem) {
	to := types.NamespacedName{Namespace: cmp.Or(text(namespace), from.namespace), Name: string(name)}
	source := v1.ReferenceGrantFrom{Group: v1.GroupName, Kind: v1.Kind(from.kind), Namespace: v1.Namespace(from.namespace)}
	allows := func(g *v1.ReferenceGrant) bool {
		return slices.Contains(g.Spec.From, source) && slices.ContainsFunc(g.Spec.To, func(t v1.ReferenceGrantTo) bool {
			return t.Group == "" && t.Kind == kind && (t.Name == nil || *t.Name == name)
		})
	}
	if to.Namespace == from.namespace || slices.ContainsFunc(r.grants[to.Namespace], allows) {
		return to, nil
	}
	return to, problemf(v1.RouteReasonRefNotPermitted, "The %s %s is in another namespace: create a ReferenceGrant there for each %s of %s.",
		kind, to, from.kind, from.namespace)
}

// certificate returns the table's key of a Secret. A Secret that is missing or unusable has a key and a problem.
func (r *references) certificate(from referrer, ref v1.SecretObjectReference, invalid string) (string, *problem) {
	if text(ref.Group) != "" || cmp.Or(text(ref.Kind), "Secret") != "Secret" {
		return "", problemf(invalid, "The certificate %s must be a Secret of the group \"\".", ref.Name)
	}
	name, p := r.target(from, "Secret", ref.Namespace, ref.Name)
	if p != nil {
		return "", p
	}
	if err := r.lookup.Certificate(name); err != nil {
		p = problemf(invalid, "The Secret %s needs a certificate in tls.crt and its key in tls.key: %.200s.", name, err)
	}
	return name.String(), p
}

// authority returns the CA certificates of a ConfigMap, as PEM.
func (r *references) authority(from referrer, ref v1.ObjectReference, wrongKind string) (string, *problem) {
	if ref.Group != "" || ref.Kind != "ConfigMap" {
		return "", problemf(wrongKind, "The CA certificate %s must be a ConfigMap of the group \"\".", ref.Name)
	}
	name, p := r.target(from, ref.Kind, ref.Namespace, ref.Name)
	if p != nil {
		return "", p
	}
	if m := r.lookup.ConfigMap(name); m != nil {
		if pem := strings.TrimPrefix(m.Data["ca.crt"], "\ufeff"); x509.NewCertPool().AppendCertsFromPEM([]byte(pem)) {
			return pem + "\n", nil
		}
	}
	return "", problemf(v1.ListenerReasonInvalidCACertificateRef, "The ConfigMap %s must exist and have a PEM certificate in ca.crt.", name)
}
