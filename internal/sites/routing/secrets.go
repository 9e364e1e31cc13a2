package routing

import (
	"bytes"
	"crypto/tls"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"math/big"
	"strings"
)

const (
	// UsualRSABits is the size of the largest common RSA key. Larger keys take tens of milliseconds for each signature.
	UsualRSABits = 4096
	// maxRSABits is the most that OpenSSL accepts. maxKeyBytes is more than such a key takes.
	maxRSABits  = 16384
	maxKeyBytes = 16 << 10
)

// TrimBOM removes the byte order mark that an editor may have put before a file of a Secret.
func TrimBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte("\ufeff")) }

// KeyPair parses the files of a TLS Secret. Statuses and the proxy share it, so they agree on what is valid.
func KeyPair(certPEM, keyPEM []byte) (tls.Certificate, error) {
	keyPEM = TrimBOM(keyPEM)
	for block, rest := pem.Decode(keyPEM); block != nil; block, rest = pem.Decode(rest) {
		if strings.HasSuffix(block.Type, "PRIVATE KEY") {
			if err := checkKeySize(block.Bytes); err != nil {
				return tls.Certificate{}, err
			}
		}
	}
	return tls.X509KeyPair(TrimBOM(certPEM), keyPEM)
}

// checkKeySize rejects a key that would take crypto/x509 seconds or hours to parse. It leaves other mistakes to that package.
func checkKeySize(der []byte) error {
	tooLarge := errors.New("the key is too large: use ECDSA, or RSA with at most 16384 bits")
	if len(der) > maxKeyBytes {
		return tooLarge
	}
	var pkcs8 struct {
		Version   int
		Algorithm asn1.RawValue
		Key       []byte
	}
	// If this fails, the key has no PKCS #8 wrapper and is checked as it is.
	if _, err := asn1.Unmarshal(der, &pkcs8); err == nil {
		der = pkcs8.Key
	}
	var key struct {
		Version       int
		N, E, D, P, Q *big.Int
		Dp, Dq, Qinv  *big.Int `asn1:"optional"`
	}
	// If this fails, the key is either not RSA or malformed, so there is no size to check.
	if _, err := asn1.Unmarshal(der, &key); err != nil {
		return nil
	}
	switch bits := max(key.N.BitLen(), key.P.BitLen(), key.Q.BitLen()); {
	case bits > maxRSABits:
		return tooLarge
	case bits > UsualRSABits && key.Qinv == nil:
		return errors.New("the RSA key is missing its CRT values: convert it with openssl rsa")
	}
	return nil
}
