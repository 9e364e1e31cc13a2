package tokens

import (
	"strings"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	corev1 "k8s.io/api/core/v1"
)

// legacyIssuer is the issuer of the tokens that are stored in Secrets.
const legacyIssuer = "kubernetes/serviceaccount"

// userPrefix begins the user name of every service account.
const userPrefix = "system:serviceaccount:"

// UserName returns the user name of a service account.
func UserName(namespace, name string) string { return userPrefix + namespace + ":" + name }

// claims is a token's payload, in Kubernetes' format.
type claims struct {
	jwt.Claims
	// Audience is always encoded as a list, as in Kubernetes. jwt.Claims would encode a single audience as a string.
	Audience   []string `json:"aud,omitempty"`
	Kubernetes *scope   `json:"kubernetes.io,omitempty"`

	// Tokens in Secrets have these claims instead.
	LegacyNamespace string `json:"kubernetes.io/serviceaccount/namespace,omitempty"`
	LegacySecret    string `json:"kubernetes.io/serviceaccount/secret.name,omitempty"`
	LegacyAccount   string `json:"kubernetes.io/serviceaccount/service-account.name,omitempty"`
	LegacyUID       string `json:"kubernetes.io/serviceaccount/service-account.uid,omitempty"`
}

// scope identifies the token's account, and the objects that the token is bound to.
type scope struct {
	Namespace string           `json:"namespace,omitempty"`
	Account   ref              `json:"serviceaccount"`
	Pod       *ref             `json:"pod,omitempty"`
	Secret    *ref             `json:"secret,omitempty"`
	Node      *ref             `json:"node,omitempty"`
	WarnAfter *jwt.NumericDate `json:"warnafter,omitempty"`
}

// ref identifies an object. The UID distinguishes it from an earlier or later object with the same name.
type ref struct {
	Name string `json:"name,omitempty"`
	UID  string `json:"uid,omitempty"`
}

// sign returns a token with the claims, signed by the ring's first key.
func (r Ring) sign(c claims) (string, error) {
	if len(r) == 0 {
		return "", ErrNoKeys
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: r[0]}, nil)
	if err != nil {
		return "", err
	}
	return jwt.Signed(signer).Claims(c).Serialize()
}

// verify returns a token's claims if one of the keys has signed it.
func (r Ring) verify(token string) (*claims, error) {
	t, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{algorithm})
	if err != nil {
		return nil, errMalformed
	}
	key, ok := r.find(t.Headers[0].KeyID)
	if !ok {
		return nil, errSignature
	}
	c := &claims{}
	if err := t.Claims(key.private.Public(), c); err != nil {
		return nil, errSignature
	}
	return c, nil
}

// isJWT tells JWTs from other tokens by their form.
func isJWT(token string) bool { return strings.Count(token, ".") == 2 }

// legacyClaims returns the claims of the token in a Secret. They have no expiry, so the token lasts as long as its Secret.
func legacyClaims(sa *corev1.ServiceAccount, secret *corev1.Secret) claims {
	return claims{
		Claims:          jwt.Claims{Issuer: legacyIssuer, Subject: UserName(sa.Namespace, sa.Name)},
		LegacyNamespace: sa.Namespace, LegacySecret: secret.Name, LegacyAccount: sa.Name, LegacyUID: string(sa.UID),
	}
}
