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
	// scalarSize is the length of each of the two numbers of a signature, in bytes.
	scalarSize = 32
)

// Key signs tokens, and verifies what it has signed. Its ID is the hash of its public part.
type Key struct {
	ID      string
	private *ecdsa.PrivateKey
}

// NewKey generates a random key.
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

// Public returns the public key.
func (k Key) Public() *jose.JSONWebKey {
	return &jose.JSONWebKey{Key: k.private.Public(), KeyID: k.ID, Algorithm: string(algorithm), Use: "sig"}
}

// Algs returns the only algorithm that the key supports.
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
	r := signature.R.FillBytes(make([]byte, scalarSize))
	s := signature.S.FillBytes(make([]byte, scalarSize))
	return slices.Concat(r, s), nil
}

// Ring holds the cluster's keys. The first key signs, and all keys verify. To replace a key, put a new one first, and
// remove the old one once the tokens that it signed have expired.
type Ring []Key

// ParseRing reads PEM-encoded keys, and fails unless there is at least one.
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
		return nil, errors.New("expected one or more PEM-encoded keys, and nothing else")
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

// public returns the public keys.
func (r Ring) public() jose.JSONWebKeySet {
	set := jose.JSONWebKeySet{Keys: []jose.JSONWebKey{}}
	for _, k := range r {
		set.Keys = append(set.Keys, *k.Public())
	}
	return set
}
