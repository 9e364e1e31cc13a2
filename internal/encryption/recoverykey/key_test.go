package recoverykey_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestOnlyRingsFromTheClusterAreUnsealed(t *testing.T) {
	now := time.Now()
	first := must(encryption.NewRing(now))
	rotated := must(first.Add(now))
	key := must(recoverykey.New(now))
	recipient := must(key.Recipient())
	sealed := must(recipient.Seal(rotated))

	knowsOnlyThePublicKey := recipient
	knowsOnlyThePublicKey.Authenticator = make([]byte, len(recipient.Authenticator))
	foreign := must(encryption.NewRing(now.Add(time.Hour)))
	damaged := slices.Clone(sealed)
	damaged[len(damaged)/2] ^= 1
	rejected := [][]byte{nil, sealed[:len(sealed)-1], damaged, must(knowsOnlyThePublicKey.Seal(foreign)),
		must(must(must(recoverykey.New(now)).Recipient()).Seal(foreign))}
	for i, data := range rejected {
		if _, err := key.Open(data); !errors.Is(err, recoverykey.ErrNotAuthentic) {
			t.Errorf("case %d: %v", i, err)
		}
	}
	export := recoverykey.Export{Ring: first, RecoveryKeys: []recoverykey.Key{key}}
	if got := export.Unseal(append(rejected, sealed)...); !got.Equal(rotated) {
		t.Errorf("got %v, want %v", got, rotated)
	}
}

func TestUnsealKeepsTheNewestKeysThatFit(t *testing.T) {
	now := time.Now()
	key := must(recoverykey.New(now))
	recipient := must(key.Recipient())
	export := recoverykey.Export{Ring: must(encryption.NewRing(now)), RecoveryKeys: []recoverykey.Key{key}}
	var sealed [][]byte
	var newest encryption.Ring
	for day := 1; day <= 70; day++ {
		newest = must(encryption.NewRing(now.AddDate(0, 0, day)))
		sealed = append(sealed, must(recipient.Seal(newest)))
	}
	if got := export.Unseal(sealed...); got.Primary() != newest.Primary() || len(got.IDs()) != 64 {
		t.Errorf("got %v", got)
	}
}

func TestExportJSON(t *testing.T) {
	ring := must(encryption.NewRing(time.Now()))
	if !bytes.Equal(must(json.Marshal(recoverykey.Export{Ring: ring})), must(json.Marshal(ring))) {
		t.Error("an export without a recovery key differs from its ring")
	}
	key := must(recoverykey.New(time.Now()))
	data := must(json.Marshal(recoverykey.Export{Ring: ring, RecoveryKeys: []recoverykey.Key{key}}))
	var read recoverykey.Export
	if err := json.Unmarshal(data, &read); err != nil || !read.Ring.Equal(ring) || !bytes.Equal(read.RecoveryKeys[0].Secret, key.Secret) {
		t.Errorf("got %v, %v", read, err)
	}
	damaged := bytes.Replace(data, []byte(key.ID), []byte("0000000000000000"), 1)
	if err := json.Unmarshal(damaged, &read); !errors.Is(err, encryption.ErrInvalid) {
		t.Errorf("a damaged recovery key: %v", err)
	}
}
