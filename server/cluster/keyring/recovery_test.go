package keyring_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/features"
)

func (w *world) finishUpgrade() {
	list := features.List(features.RecoveryPoints)
	list.UID = "features"
	raw, err := kinds.Builtin().ByStore("configmaps").Encode(list)
	testkit.Must(w.t, err)
	results, err := w.Propose(w.t.Context(), []fsm.Op{{Verb: fsm.Create, Resource: "configmaps", Namespace: list.Namespace, Name: list.Name, Raw: raw}})
	testkit.Must(w.t, err)
	testkit.Must(w.t, results[0].Err)
}

func newRecoveryKey(t *testing.T, exported []string) (recoverykey.Key, holtapi.RecoveryKeyChange) {
	key, err := recoverykey.New(noon)
	testkit.Must(t, err)
	recipient, err := key.Recipient()
	testkit.Must(t, err)
	data, err := json.Marshal(recipient)
	testkit.Must(t, err)
	return key, holtapi.RecoveryKeyChange{Recipient: data, Exported: exported}
}

func TestSetRecoveryKey(t *testing.T) {
	w := newWorld(t, nil)
	w.list(keyring.ListingOf(w.keys.Ring()))
	wantRejected := func(change holtapi.RecoveryKeyChange, reason string) {
		t.Helper()
		if err := w.manager.SetRecoveryKey(t.Context(), change); !errors.Is(err, keyring.ErrRejected) || !strings.Contains(err.Error(), reason) {
			t.Errorf("got %v, want %q", err, reason)
		}
	}
	first, change := newRecoveryKey(t, w.listed())
	wantRejected(change, "older version")
	w.finishUpgrade()
	wantRejected(holtapi.RecoveryKeyChange{Recipient: change.Recipient}, "lacks a key")
	wantRejected(holtapi.RecoveryKeyChange{Recipient: []byte("{}"), Exported: w.listed()}, "malformed")
	for range 2 {
		testkit.Must(t, w.manager.SetRecoveryKey(t.Context(), change))
	}

	second, change := newRecoveryKey(t, w.listed())
	wantRejected(change, "somebody else")
	change.Replaces = first.ID
	testkit.Must(t, w.manager.SetRecoveryKey(t.Context(), change))
	if got := keyring.RecoveryKey(w.store.View()); got.ID != second.ID {
		t.Errorf("the recovery key is %s, want %s", got.ID, second.ID)
	}
}

func TestAKeyIsSafeOnceItIsSealedInTheLocation(t *testing.T) {
	w := newWorld(t, nil)
	w.list(keyring.ListingOf(w.keys.Ring()))
	w.finishUpgrade()
	key, change := newRecoveryKey(t, w.listed())
	var isDown atomic.Bool
	var opened sync.Map
	w.manager.StoreSealed = func(_ context.Context, _, _ string, sealed []byte) error {
		if isDown.Load() {
			return errors.New("the bucket is down")
		}
		ring, err := key.Open(sealed)
		opened.Store(ring.Primary(), true)
		return err
	}
	isSafe := func() bool { return keyring.BackupProblem(w.store.View()) == "" }
	testkit.Must(t, w.manager.SetRecoveryKey(t.Context(), change))

	second, err := w.manager.Rotate(t.Context(), noon)
	testkit.Must(t, err)
	if _, isStored := opened.Load(second); !isStored || !isSafe() {
		t.Fatalf("after a rotation, stored is %t and safe is %t", isStored, isSafe())
	}

	isDown.Store(true)
	third, err := w.manager.Rotate(t.Context(), noon)
	testkit.Must(t, err)
	if isSafe() || w.manager.SealKeys(t.Context()) == nil {
		t.Error("a key counts as safe although the location lacks it")
	}
	if err := w.manager.Drop(t.Context(), second); !errors.Is(err, keyring.ErrNeeded) || !strings.Contains(err.Error(), "not been stored") {
		t.Errorf("a drop while the primary key is unsafe: %v", err)
	}

	isDown.Store(false)
	w.run(func() bool { return isSafe() && w.keys.Ring().Primary() == third })
	w.backups = holtapi.BackupStore{Location: "s1:/backups", Keys: map[string]int{second: 1}}
	testkit.Must(t, w.manager.Drop(t.Context(), second))
}

func TestAServerNeverDestroysTheRecoveryKeyOfAnExport(t *testing.T) {
	ring, err := encryption.NewRing(noon)
	testkit.Must(t, err)
	key, _ := newRecoveryKey(t, nil)
	export, err := json.Marshal(recoverykey.Export{Ring: ring, RecoveryKeys: []recoverykey.Key{key}})
	testkit.Must(t, err)
	path := filepath.Join(t.TempDir(), keyring.File)
	testkit.Must(t, os.WriteFile(path, export, 0o600))
	if loaded, err := keyring.Load(path); err != nil || !loaded.Equal(ring) {
		t.Fatalf("got %v, %v", loaded, err)
	}
	if left, err := os.ReadFile(path); err != nil || !bytes.Equal(left, export) {
		t.Errorf("loading has changed the file: %v", err)
	}

	granted, err := encryption.NewRing(noon)
	testkit.Must(t, err)
	both, err := keyring.Found(path, granted, noon)
	testkit.Must(t, err)
	data, err := os.ReadFile(path)
	testkit.Must(t, err)
	var saved recoverykey.Export
	testkit.Must(t, json.Unmarshal(data, &saved))
	if !saved.Ring.Equal(both) || len(saved.RecoveryKeys) != 1 || saved.RecoveryKeys[0].ID != key.ID || !keyring.HasRecoveryKey(path) {
		t.Errorf("after a change of the ring, the file has %v and %v", saved.Ring, saved.RecoveryKeys)
	}
}
