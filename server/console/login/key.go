package login

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"slices"

	"golang.org/x/crypto/nacl/secretbox"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

const nonceSize = 24

// Key is a secret that all servers share.
type Key [sha256.Size]byte

// KeyOf derives the console's key from the CA's key. It changes when a new CA begins to sign, and again when the old CA is
// dropped. So no login outlives the CA of the certificate that asked for it.
func KeyOf(v fsm.View) (Key, error) {
	o, ok := v.Get(clusterkeys.Key)
	if !ok || len(data(o)[clusterkeys.CAKey]) == 0 {
		return Key{}, clusterkeys.ErrNoCluster
	}
	caKeys := slices.Concat(data(o)[clusterkeys.CAKey], data(o)[clusterkeys.Old+clusterkeys.CAKey])
	root := Key(sha256.Sum256(caKeys))
	return root.For("holt console"), nil
}

func data(secret *fsm.Object) map[string][]byte { return secret.Value.(*corev1.Secret).Data }

// For derives the key of one purpose.
func (k Key) For(purpose string) Key {
	mac := hmac.New(sha256.New, k[:])
	mac.Write([]byte(purpose))
	return Key(mac.Sum(nil))
}

// seal encrypts and authenticates a value, as text for a URL.
func (k Key) seal(value any) string {
	plain, _ := json.Marshal(value) // the types of this package cannot fail
	var nonce [nonceSize]byte
	_, _ = rand.Read(nonce[:]) // never fails
	return base64.RawURLEncoding.EncodeToString(secretbox.Seal(nonce[:], plain, &nonce, (*[32]byte)(&k)))
}

// open reports whether this key has sealed the text, and decodes it into value.
func (k Key) open(text string, value any) bool {
	box, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(box) < nonceSize {
		return false
	}
	plain, ok := secretbox.Open(nil, box[nonceSize:], (*[nonceSize]byte)(box), (*[32]byte)(&k))
	return ok && json.Unmarshal(plain, value) == nil
}
