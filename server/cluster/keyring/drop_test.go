package keyring_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/consensus"
)

const oldKey = "0123456789abcdef"

// afterRotation returns two servers whose own data does not need oldKey.
func afterRotation(t *testing.T) (*world, *peers) {
	p := &peers{}
	w := newWorld(t, p)
	w.members = append(w.members, consensus.Member{Name: "s2", Address: "192.0.2.2:6443"})
	primary := w.keys.Ring().Primary()
	p.use = holtapi.KeyUse{Primary: primary, Needed: []string{primary}}
	w.backups = holtapi.BackupStore{Location: "s1:/backups", Keys: map[string]int{primary: 1}}
	p.backups = holtapi.BackupStore{Location: "s2:/backups", Keys: map[string]int{primary: 1}}
	w.list(holtapi.KeyListing{{ID: primary}, {ID: oldKey}})
	return w, p
}

func TestBackupsKeepAKeyUntilItIsExported(t *testing.T) {
	for want, arrange := range map[string]func(*world, *peers){
		"it encrypts 2 of the backups at s1:/backups": func(w *world, _ *peers) { w.backups.Keys[oldKey] = 2 },
		"it encrypts 1 of the backups at s2:/backups": func(_ *world, p *peers) { p.backups.Keys[oldKey] = 1 },
		"cannot be checked (the bucket is down)":      func(_ *world, p *peers) { p.backups.Error = "the bucket is down" },
		"a backup from `holt snapshot save`": func(w *world, _ *peers) {
			_, err := w.manager.Mark(t.Context(), holtapi.KeyMarks{Saved: []string{oldKey}})
			testkit.Must(t, err)
		},
	} {
		w, p := afterRotation(t)
		arrange(w, p)
		err := w.manager.Drop(t.Context(), oldKey)
		if !errors.Is(err, keyring.ErrNeeded) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "holt keys export") {
			t.Errorf("got %v, want %q and the command that exports the key", err, want)
		}
		_, err = w.manager.Mark(t.Context(), holtapi.KeyMarks{Exported: []string{oldKey}})
		testkit.Must(t, err)
		err = w.manager.Drop(t.Context(), oldKey)
		if err != nil || slices.Contains(w.listed(), oldKey) {
			t.Errorf("%s, after the export: %v; listed are %v", want, err, w.listed())
		}
	}
}

func TestAKeyThatNoBackupNeedsIsDroppedWithoutAnExport(t *testing.T) {
	w, _ := afterRotation(t)
	testkit.Must(t, w.manager.Drop(t.Context(), oldKey))
}

func TestEvenAnExportedKeyWaitsForTheBackupsOfVolumes(t *testing.T) {
	w, _ := afterRotation(t)
	w.list(holtapi.KeyListing{{ID: w.keys.Ring().Primary()}, {ID: oldKey, Exported: true}})
	for _, step := range []struct {
		release error
		code    int
	}{{keyring.ErrPending, holtapi.StatusDropPending}, {errors.New("the bucket is down"), http.StatusConflict}, {nil, http.StatusOK}} {
		w.manager.Release = func(context.Context, string) error { return step.release }
		rec := httptest.NewRecorder()
		w.manager.Handler().ServeHTTP(rec, httptest.NewRequest(http.MethodDelete, holtapi.PathKeys+"/"+oldKey, nil))
		isListed := slices.Contains(w.listed(), oldKey)
		if rec.Code != step.code || isListed != (step.release != nil) {
			t.Errorf("after %v: got %d %s, and listed are %v", step.release, rec.Code, rec.Body, w.listed())
		}
	}
}
