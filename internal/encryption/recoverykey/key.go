package recoverykey

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/hpke"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/holt-project/holt/internal/encryption"
)

const (
	format     = 1
	secretSize = 32
	idSize     = 8
	headerSize = 1 + idSize
	hpkeInfo   = "holt recovery: key ring"
)

// ErrNotAuthentic means that a sealed ring is damaged, was sealed to another key, or does not come from the cluster.
var ErrNotAuthentic = errors.New("the sealed keys are damaged, or were not written for this recovery key")

// Key is the private half of a recovery key. Everything else is derived from its secret.
type Key struct {
	ID      string    `json:"id"`
	Secret  []byte    `json:"secret"`
	Created time.Time `json:"created"`
}

// String keeps the secret out of logs.
func (k Key) String() string { return "recovery key " + k.ID }

// GoString implements fmt.GoStringer, for the same reason.
func (k Key) GoString() string { return k.String() }

// New creates a recovery key.
func New(now time.Time) (Key, error) {
	k := Key{Secret: make([]byte, secretSize), Created: now.UTC().Truncate(time.Second)}
	if _, err := rand.Read(k.Secret); err != nil {
		return Key{}, err
	}
	id, err := k.derive("id", idSize)
	k.ID = hex.EncodeToString(id)
	return k, err
}

func (k Key) derive(purpose string, size int) ([]byte, error) {
	return hkdf.Key(sha256.New, k.Secret, nil, "holt recovery: "+purpose, size)
}

func (k Key) validate() error {
	id, err := k.derive("id", idSize)
	if err != nil || hex.EncodeToString(id) != k.ID {
		return fmt.Errorf("recovery key %.40q is damaged: its secret does not match its ID", k.ID)
	}
	return nil
}

func (k Key) privateKey() (hpke.PrivateKey, error) {
	seed, err := k.derive("private key", secretSize)
	if err != nil {
		return nil, err
	}
	return hpke.MLKEM768X25519().NewPrivateKey(seed)
}

// Recipient returns the half of the key that the servers keep.
func (k Key) Recipient() (Recipient, error) {
	private, err := k.privateKey()
	if err != nil {
		return Recipient{}, err
	}
	authenticator, err := k.derive("authenticator", secretSize)
	return Recipient{ID: k.ID, Created: k.Created, PublicKey: private.PublicKey().Bytes(), Authenticator: authenticator}, err
}

// Open returns the ring that the key's Recipient has sealed. It fails with ErrNotAuthentic for any other data.
func (k Key) Open(sealed []byte) (encryption.Ring, error) {
	if len(sealed) < headerSize+sha256.Size || sealed[0] != format {
		return encryption.Ring{}, ErrNotAuthentic
	}
	authenticator, err := k.derive("authenticator", secretSize)
	if err != nil {
		return encryption.Ring{}, err
	}
	message := sealed[:len(sealed)-sha256.Size]
	if !hmac.Equal(sealed[len(message):], tagOf(authenticator, message)) {
		return encryption.Ring{}, ErrNotAuthentic
	}
	private, err := k.privateKey()
	if err != nil {
		return encryption.Ring{}, err
	}
	plain, err := hpke.Open(private, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(hpkeInfo), message[headerSize:])
	if err != nil {
		return encryption.Ring{}, fmt.Errorf("%w: %w", ErrNotAuthentic, err)
	}
	var ring encryption.Ring
	err = json.Unmarshal(plain, &ring)
	return ring, err
}

// Recipient is the half of a recovery key that the servers keep. It opens nothing.
type Recipient struct {
	ID        string    `json:"id"`
	Created   time.Time `json:"created"`
	PublicKey []byte    `json:"publicKey"`
	// Authenticator is the key of the HMAC. It must never be stored unencrypted beside the backups.
	Authenticator []byte `json:"authenticator"`
}

// Seal encrypts a ring, so that only the recovery key opens it. It fails if the Recipient is malformed.
func (r Recipient) Seal(ring encryption.Ring) ([]byte, error) {
	id, err := hex.DecodeString(r.ID)
	if err != nil || len(id) != idSize || len(r.Authenticator) != secretSize {
		return nil, fmt.Errorf("recovery key %.40q is malformed", r.ID)
	}
	public, err := hpke.MLKEM768X25519().NewPublicKey(r.PublicKey)
	if err != nil {
		return nil, fmt.Errorf("recovery key %s is malformed: %w", r.ID, err)
	}
	plain, err := json.Marshal(ring)
	if err != nil {
		return nil, err
	}
	ciphertext, err := hpke.Seal(public, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(hpkeInfo), plain)
	if err != nil {
		return nil, err
	}
	message := append([]byte{format}, id...)
	message = append(message, ciphertext...)
	return append(message, tagOf(r.Authenticator, message)...), nil
}

func tagOf(authenticator, message []byte) []byte {
	mac := hmac.New(sha256.New, authenticator)
	mac.Write(message) // writing to a hash never fails
	return mac.Sum(nil)
}
