package gateway

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/feed"
)

// maxJoinedCAs limits the size of the copy that joins the CA certificates of several ConfigMaps. A browser's CA bundle
// fits.
const maxJoinedCAs = 512 << 10

// references resolves references as far as the ReferenceGrants allow.
type references struct {
	lookup Lookup
	grants map[string][]*v1.ReferenceGrant // by namespace
	// These caches let a translation read each ConfigMap once, and join each list of ConfigMaps once.
	pems   map[types.NamespacedName]string
	joined map[string]string
}

// referrer is the kind and the namespace of an object that refers to another.
type referrer struct{ kind, namespace string }

func newReferences(lookup Lookup, grants []*v1.ReferenceGrant) *references {
	r := &references{lookup, map[string][]*v1.ReferenceGrant{}, map[types.NamespacedName]string{}, map[string]string{}}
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
	return to, problemf(v1.RouteReasonRefNotPermitted, "The %s %s is in another namespace: in that namespace, create a ReferenceGrant that allows %s objects from the namespace %s.",
		kind, to, from.kind, from.namespace)
}

// certificate returns the key under which the routing table refers to a Secret. If the Secret is missing or unusable, it
// returns both the key and a problem.
func (r *references) certificate(from referrer, ref v1.SecretObjectReference, invalid string) (string, *problem) {
	if text(ref.Group) != "" || cmp.Or(text(ref.Kind), "Secret") != "Secret" {
		return "", problemf(invalid, "The certificate %s must be a Secret in the core API group.", ref.Name)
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

// authorities returns the CA certificates of the usable ConfigMaps, as PEM, and the first problem.
func (r *references) authorities(from referrer, refs []v1.ObjectReference, wrongKind string) (text string, first *problem) {
	var names []types.NamespacedName
	var pems []string
	size := 0
	for _, ref := range refs {
		name, p := r.authority(from, ref, wrongKind)
		if p == nil && size > 0 && size+len(r.pems[name]) > maxJoinedCAs {
			p = problemf(v1.ListenerReasonInvalidCACertificateRef,
				"Adding the ConfigMap %s would make the combined CA certificates larger than %d KiB: put them all into one ConfigMap, which has no such limit.", name, maxJoinedCAs>>10)
		}
		first = cmp.Or(first, p)
		if p == nil {
			names = append(names, name)
			pems = append(pems, r.pems[name])
			size += len(r.pems[name])
		}
	}
	key := fmt.Sprint(names)
	if _, known := r.joined[key]; !known {
		r.joined[key] = strings.Join(pems, "\n")
	}
	return r.joined[key], first
}

// authority loads the CA certificates of a ConfigMap into r.pems, and returns their key in that map.
func (r *references) authority(from referrer, ref v1.ObjectReference, wrongKind string) (name types.NamespacedName, p *problem) {
	if ref.Group != "" || ref.Kind != "ConfigMap" {
		return name, problemf(wrongKind, "The CA certificate %s must be a ConfigMap in the core API group.", ref.Name)
	}
	name, p = r.target(from, ref.Kind, ref.Namespace, ref.Name)
	if p != nil {
		return name, p
	}
	if _, read := r.pems[name]; !read {
		r.pems[name] = certificatesOf(r.lookup.ConfigMap(name))
	}
	if r.pems[name] == "" {
		p = problemf(v1.ListenerReasonInvalidCACertificateRef, "The ConfigMap %s must exist and have a PEM certificate in ca.crt.", name)
	}
	return name, p
}

// certificatesOf returns the key ca.crt if it has a valid certificate. The ConfigMap may be nil.
func certificatesOf(m *corev1.ConfigMap) string {
	if m == nil {
		return ""
	}
	text := strings.TrimPrefix(m.Data[feed.AuthorityKey], "\ufeff")
	// A block that cannot be parsed is skipped, because one valid certificate is enough.
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" && len(block.Headers) == 0 {
			return text
		}
	}
	return ""
}
