package routing

import (
	"bytes"
	"crypto/tls"
)

// TrimBOM removes the byte order mark that an editor may have put before a file of a Secret.
func TrimBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte("\ufeff")) }

// KeyPair parses the files of a TLS Secret. Statuses and the proxy share it, so they agree on what is valid.
func KeyPair(certPEM, keyPEM []byte) (tls.Certificate, error) {
	return tls.X509KeyPair(TrimBOM(certPEM), TrimBOM(keyPEM))
}
