package upgradetest

import (
	"bytes"
	"io"
	"os"
	"testing"

	"aead.dev/minisign"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/upgrade"
)

// Signer holds a key pair.
type Signer struct {
	Public minisign.PublicKey
	Secret minisign.PrivateKey
}

// NewSigner generates a key pair.
func NewSigner(t testing.TB) Signer {
	public, secret, err := minisign.GenerateKey(nil)
	testkit.Must(t, err)
	return Signer{public, secret}
}

// Keys returns a list with only the signer's public key.
func (s Signer) Keys() upgrade.Keys { return upgrade.Keys{s.Public.String()} }

// Sign returns a signature in the format that minisign writes by default.
func (s Signer) Sign(binary []byte) string {
	r := minisign.NewReader(bytes.NewReader(binary))
	_, _ = io.Copy(io.Discard, r) // neither side can fail
	return string(r.Sign(s.Secret))
}

// WriteKey writes the public key into a file.
func (s Signer) WriteKey(t testing.TB, path string) {
	testkit.Must(t, os.WriteFile(path, []byte(s.Public.String()+"\n"), 0o600))
}

// WriteSigned writes the binary into a file, and its signature beside it.
func (s Signer) WriteSigned(t testing.TB, path string, binary []byte) {
	testkit.Must(t, os.WriteFile(path, binary, 0o600))
	testkit.Must(t, os.WriteFile(path+upgrade.SignatureSuffix, []byte(s.Sign(binary)), 0o600))
}
