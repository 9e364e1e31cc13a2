package tokens

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"slices"

	"github.com/go-jose/go-jose/v4"
)

const (
	algorithm = jose.ES256
	pemType   = "EC PRIVATE KEY"
	// half is the length of each of the two numbers of a signature, in bytes.
	half = 32
)

// Key signs tokens, and verifies what it has signed. Its ID is the hash of its public part.
type Key struct {
	ID      string
	private *ecdsa.PrivateKey
}

// NewKey makes a random key.
func NewKey() (Key, error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Key{}, err
	}
	return keyOf(private)
}

func keyOf(private *ecdsa.PrivateKey) (Key, error) {
	if private.Curve != elliptic.P256() {
		return Key{}, errors.New("the key must be ECDSA P-256")
	}
	der, err := x509.MarshalPKIXPublicKey(private.Public())
	if err != nil {
		return Key{}, err
	}
	sum := sha256.Sum256(der)
	return Key{base64.RawURLEncoding.EncodeToString(sum[:]), private}, nil
}

// Public is the key as others may know it.
func (k Key) Public() *jose.JSONWebKey {
	return &jose.JSONWebKey{Key: k.private.Public(), KeyID: k.ID, Algorithm: string(algorithm), Use: "sig"}
}

// Algs is the one algorithm that the key is for.
func (k Key) Algs() []jose.SignatureAlgorithm { return []jose.SignatureAlgorithm{algorithm} }

// SignPayload signs. The same payload always gets the same signature (RFC 6979), so that a control loop which fills in a
// token stays a function of the state.
func (k Key) SignPayload(payload []byte, alg jose.SignatureAlgorithm) ([]byte, error) {
	if alg != algorithm {
		return nil, jose.ErrUnsupportedAlgorithm
	}
	sum := sha256.Sum256(payload)
	der, err := k.private.Sign(nil, sum[:], crypto.SHA256)
	if err != nil {
		return nil, err
	}
	var signature struct{ R, S *big.Int }
	if _, err := asn1.Unmarshal(der, &signature); err != nil {
		return nil, err
	}
	return slices.Concat(signature.R.FillBytes(make([]byte, half)), signature.S.FillBytes(make([]byte, half))), nil
}

// Ring is the cluster's keys: the first one signs, all verify. A key is replaced by putting a new one first, and taking
// the old one away once the tokens that it has signed have expired.
type Ring []Key

// ParseRing reads PEM-encoded keys, of which there must be one at least.
func ParseRing(data []byte) (Ring, error) {
	var r Ring
	for {
		var block *pem.Block
		block, data = pem.Decode(data)
		if block == nil {
			break
		}
		if block.Type != pemType {
			return nil, fmt.Errorf("%s is not an %s", block.Type, pemType)
		}
		private, err := x509.ParseECPrivateKey(block.Bytes)
		if err != nil {
			return nil, err
		}
		key, err := keyOf(private)
		if err != nil {
			return nil, err
		}
		r = append(r, key)
	}
	if len(bytes.TrimSpace(data)) > 0 || len(r) == 0 {
		return nil, errors.New("not PEM-encoded keys")
	}
	return r, nil
}

// PEM encodes the keys in their order.
func (r Ring) PEM() ([]byte, error) {
	var out []byte
	for _, k := range r {
		der, err := x509.MarshalECPrivateKey(k.private)
		if err != nil {
			return nil, err
		}
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: der})...)
	}
	return out, nil
}

// find returns the key of that ID.
func (r Ring) find(id string) (Key, bool) {
	for _, k := range r {
		if k.ID == id {
			return k, true
		}
	}
	return Key{}, false
}

// public is the set of keys as others may know it.
func (r Ring) public() jose.JSONWebKeySet {
	set := jose.JSONWebKeySet{Keys: []jose.JSONWebKey{}}
	for _, k := range r {
		set.Keys = append(set.Keys, *k.Public())
	}
	return set
}
