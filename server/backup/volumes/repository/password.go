package repository

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"

	"github.com/holt-project/holt/internal/encryption"
)

// Password derives a repository's password from a key of the key ring. The manual has the same derivation as an openssl
// command, so it must never change.
func Password(key encryption.Key, repository string) string {
	mac := hmac.New(sha256.New, key.Secret[:])
	mac.Write([]byte("holt restic " + repository))
	return hex.EncodeToString(mac.Sum(nil))
}
