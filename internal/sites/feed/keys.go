package feed

import corev1 "k8s.io/api/core/v1"

// The keys that agents read in Secrets and ConfigMaps, besides tls.crt and tls.key.
const (
	AuthorityKey   = "ca.crt"
	RevocationsKey = "ca.crl"
	UsersKey       = "auth" // an htpasswd file
)

// Use is the set of purposes for which sites refer to a Secret or a ConfigMap. Nodes get only the keys of these purposes.
type Use uint8

// The purposes.
const (
	Certificate Use = 1 << iota
	Authority
	Users
	// UserMap is for a Secret with one key for each user. Nodes get the entries that are hashes of passwords.
	UserMap
	// Whole is for the cluster's settings, ACME's challenges, and objects of other resources.
	Whole
)

// Reads reports whether agents read the key for one of the purposes.
func (u Use) Reads(key string) bool {
	purposes := Whole
	switch key {
	case corev1.TLSCertKey, corev1.TLSPrivateKeyKey:
		purposes |= Certificate
	case AuthorityKey, RevocationsKey:
		purposes |= Authority
	case UsersKey:
		purposes |= Users
	}
	return u&purposes != 0
}
