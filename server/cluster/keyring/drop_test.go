package keyring_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi/keysapi"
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
	p.use = keysapi.Use{Primary: primary, Needed: []string{primary}}
	w.backups = keysapi.BackupStore{Location: "s1:/backups", Keys: map[string]int{primary: 1}}
	p.backups = keysapi.BackupStore{Location: "s2:/backups", Keys: map[string]int{primary: 1}}
	w.list(keysapi.Listing{{ID: primary}, {ID: oldKey}})
	return w, p
}

func TestBackupsKeepAKeyUntilItIsExported(t *testing.T) {
	for want, arrange := range map[string]func(*world, *peers){
		"it encrypts 2 of the backups at s1:/backups": func(w *world, _ *peers) { w.backups.Keys[oldKey] = 2 },
		"it encrypts 1 of the backups at s2:/backups": func(_ *world, p *peers) { p.backups.Keys[oldKey] = 1 },
		"cannot be checked (the bucket is down)":      func(_ *world, p *peers) { p.backups.Error = "the bucket is down" },
		"runs an older version":                       func(_ *world, p *peers) { p.released = true },
		"a backup from `holt snapshot save`": func(w *world, _ *peers) {
			_, err := w.manager.Mark(t.Context(), keysapi.Marks{Saved: []string{oldKey}})
			testkit.Must(t, err)
		},
	} {
		w, p := afterRotation(t)
		arrange(w, p)
		err := w.manager.Drop(t.Context(), oldKey)
		if !errors.Is(err, keyring.ErrNeeded) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "holt keys export") {
			t.Errorf("got %v, want %q and the command that exports the key", err, want)
		}
		_, err = w.manager.Mark(t.Context(), keysapi.Marks{Exported: []string{oldKey}})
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
	w.list(keysapi.Listing{{ID: w.keys.Ring().Primary()}, {ID: oldKey, Exported: true}})
	for _, step := range []struct {
		release error
		code    int
	}{{keyring.ErrPending, keysapi.StatusPending}, {errors.New("the bucket is down"), http.StatusConflict}, {nil, http.StatusOK}} {
		w.manager.Release = func(context.Context, string) error { return step.release }
		rec := httptest.NewRecorder()
		w.manager.Handler().ServeHTTP(rec, httptest.NewRequest(http.MethodDelete, keysapi.PathKeys+"/"+oldKey, nil))
		isListed := slices.Contains(w.listed(), oldKey)
		if rec.Code != step.code || isListed != (step.release != nil) {
			t.Errorf("after %v: got %d %s, and listed are %v", step.release, rec.Code, rec.Body, w.listed())
		}
	}
}

func TestAFollowerChecksTheBackupsForAReleasedLeader(t *testing.T) {
	w, p := afterRotation(t)
	w.leader = "s2"
	drop := func() *httptest.ResponseRecorder {
		rec := httptest.NewRecorder()
		w.manager.Handler().ServeHTTP(rec, httptest.NewRequest(http.MethodDelete, keysapi.PathKeys+"/"+oldKey, nil))
		return rec
	}
	p.released = true
	if rec := drop(); rec.Code != http.StatusConflict {
		t.Errorf("before the export: %d %s", rec.Code, rec.Body)
	}
	w.list(keysapi.Listing{{ID: w.keys.Ring().Primary()}, {ID: oldKey, Exported: true}})
	if rec := drop(); !strings.Contains(rec.Body.String(), "192.0.2.9:6443 DELETE") {
		t.Errorf("after the export, the drop was not forwarded: %d %s", rec.Code, rec.Body)
	}
}

func TestAnExportWaitsForANewKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		next, err := w.keys.Ring().Add(noon)
		testkit.Must(t, err)
		w.list(keyring.ListingOf(next))
		export := func() (ring encryption.Ring) {
			rec := httptest.NewRecorder()
			w.manager.Handler().ServeHTTP(rec, httptest.NewRequest(http.MethodGet, keysapi.PathRing+"?complete=true", nil))
			testkit.Must(t, json.Unmarshal(rec.Body.Bytes(), &ring))
			return ring
		}
		if ring := export(); !ring.Equal(w.keys.Ring()) {
			t.Errorf("if the key never arrives, the export has %v", ring.IDs())
		}
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			time.Sleep(time.Second)
			w.keys.Swap(next)
		})
		if ring := export(); !ring.Has(next.Primary()) {
			t.Errorf("the export lacks the new key: %v", ring.IDs())
		}
	})
}

func TestRelistingKeepsTheMarks(t *testing.T) {
	w := newWorld(t, nil)
	own := w.keys.Ring().Primary()
	w.list(keysapi.Listing{{ID: oldKey}, {ID: own, Saved: true, Exported: true}})
	w.run(func() bool { return len(w.listed()) == 1 })
	if key := keyring.Listed(w.store.View())[0]; !key.Saved || !key.Exported {
		t.Errorf("the key is listed as %+v", key)
	}
}
