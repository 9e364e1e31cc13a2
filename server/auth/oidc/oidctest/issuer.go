package oidctest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Issuer publishes one key.
type Issuer struct {
	URL, AuthorityPEM string
	// Key signs with its Algorithm.
	Key atomic.Pointer[jose.JSONWebKey]
	// Fault answers in the issuer's place while it is set.
	Fault atomic.Pointer[http.HandlerFunc]
	// Claims, unless nil, take precedence in the ID tokens of the code flow.
	Claims atomic.Pointer[map[string]any]

	t     testing.TB
	codes sync.Map // the query of each authorization request, by its code
}

// Start starts an issuer.
func Start(t testing.TB) *Issuer {
	i := &Issuer{t: t}
	i.Rotate(t)
	s := httptest.NewTLSServer(http.HandlerFunc(i.serve))
	t.Cleanup(s.Close)
	i.URL = s.URL
	i.AuthorityPEM = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	return i
}

func (i *Issuer) serve(w http.ResponseWriter, r *http.Request) {
	switch fault := i.Fault.Load(); {
	case fault != nil:
		(*fault)(w, r)
	case r.URL.Path == "/.well-known/openid-configuration":
		_ = json.NewEncoder(w).Encode(map[string]any{"issuer": "https://" + r.Host, "jwks_uri": "https://" + r.Host + "/keys",
			"authorization_endpoint": "https://" + r.Host + "/authorize", "token_endpoint": "https://" + r.Host + "/token",
			"scopes_supported": []string{"openid", "email"}})
	case r.URL.Path == "/authorize":
		i.authorize(w, r)
	case r.URL.Path == "/token":
		i.exchange(w, r)
	case r.URL.Path == "/keys":
		_ = json.NewEncoder(w).Encode(map[string][]any{"keys": {map[string]string{"kty": "unknown"}, i.Key.Load().Public()}})
	default:
		http.NotFound(w, r)
	}
}

// Rotate replaces the key by a new ES256 key.
func (i *Issuer) Rotate(t testing.TB) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	i.Key.Store(&jose.JSONWebKey{Key: key, KeyID: rand.Text(), Algorithm: "ES256"})
}

// Token signs a token of the subject "ann" for the audience "holt". The given claims take precedence.
func (i *Issuer) Token(t testing.TB, claims map[string]any) string {
	key := i.Key.Load()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defaults := map[string]any{"iss": i.URL, "sub": "ann", "aud": "holt", "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.Signed(signer).Claims(defaults).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}
