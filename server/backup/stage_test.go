package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi/snapshotapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/consensus"
)

// heavy returns a cluster with n objects of 1 MiB from content.
func heavy(t *testing.T, n int, content io.Reader) *cluster {
	t.Helper()
	c := newCluster(t)
	data := make([]byte, 1<<20)
	for i := range n {
		_, _ = content.Read(data) // no source fails
		raw, err := (&corev1.ConfigMap{BinaryData: map[string][]byte{"a": data}}).Marshal()
		if err == nil {
			_, err = c.apply(fsm.Command{Ops: []fsm.Op{{Verb: fsm.Create, Resource: "configmaps", Name: fmt.Sprint(i), Raw: raw}}})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestOnlyLargeBackupsAreStagedAsObjects(t *testing.T) {
	testkit.Slow(t)
	testkit.WithoutRace(t)
	ring := newRing(t)
	random := save(t, heavy(t, 9, rand.NewChaCha8([32]byte{})), ring)
	for name, test := range map[string]struct {
		file    []byte
		older   error
		objects int
		jumps   bool
	}{
		"small":                {save(t, newCluster(t, "a"), ring), nil, 1, false},
		"large":                {random, nil, 9, true},
		"large once unpacked":  {save(t, heavy(t, 33, strings.NewReader("")), ring), nil, 33, true},
		"beside an old server": {random, consensus.ErrIncompatible, 9, false},
	} {
		c := newCluster(t, "mine")
		c.older = test.older
		done, err := restorer(t, c, ring, nil).Restore(t.Context(), bytes.NewReader(test.file), snapshotapi.Options{})
		if err != nil || c.View().Len() != test.objects || done.After > fsm.RevisionJump != test.jumps {
			t.Errorf("%s: %+v, %v", name, done, err)
		}
	}
}

func TestAFailedLargeRestoreChangesNothing(t *testing.T) {
	testkit.Slow(t)
	testkit.WithoutRace(t)
	ring := newRing(t)
	good := save(t, heavy(t, 10, rand.NewChaCha8([32]byte{})), ring)
	damaged := bytes.Clone(good)
	damaged[len(damaged)-1] ^= 1 // known at the very end only
	for name, test := range map[string]struct {
		file  []byte
		fault func(c *cluster, cancel func()) // before the third piece
		want  error
	}{
		"damaged":         {damaged, func(*cluster, func()) {}, backup.ErrDamaged},
		"cut short":       {good[:9<<20], func(*cluster, func()) {}, backup.ErrDamaged},
		"the client goes": {good, func(_ *cluster, cancel func()) { cancel() }, context.Canceled},
		"an unknown kind": {good, func(c *cluster, _ func()) { c.unknown = consensus.ErrUnsupportedResource }, consensus.ErrUnsupportedResource},
		"no majority":     {good, func(c *cluster, _ func()) { c.lost.set(consensus.ErrUnknownOutcome) }, backup.ErrInterrupted},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			c := newCluster(t, "mine")
			pieces := 0
			before := c.View().Digest()
			r := restorer(t, c, ring, nil)
			c.each = func() {
				pieces++
				if pieces != 3 {
					return
				}
				if err := r.DropAbandoned(t.Context(), c.View()); err != nil || c.View().Staged() == "" {
					t.Errorf("a restore that is under way was dropped: %v", err)
				}
				test.fault(c, cancel)
			}
			if _, err := r.Restore(ctx, bytes.NewReader(test.file), snapshotapi.Options{}); !errors.Is(err, test.want) {
				t.Errorf("%v, want %v", err, test.want)
			}
			c.lost.set(nil)
			if err := r.DropAbandoned(t.Context(), c.View()); err != nil || c.View().Digest() != before {
				t.Errorf("there is %s, staged %q: %v", c.names(), c.View().Staged(), err)
			}
		})
	}
}

func TestARestoreRestsOnlyOnSlowMachines(t *testing.T) {
	file := save(t, newCluster(t, "a"), encryption.Ring{}) // one piece, and the Replace
	for each, want := range map[time.Duration]time.Duration{time.Millisecond: 2 * time.Millisecond, time.Second: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			began := time.Now()
			c.each = func() { time.Sleep(each) }
			_, err := restorer(t, c, encryption.Ring{}, nil).Restore(t.Context(), bytes.NewReader(file), snapshotapi.Options{})
			if took := time.Since(began); err != nil || took != want {
				t.Errorf("commands of %s: the restore took %s, %v", each, took, err)
			}
		})
	}
}

func TestOldServersRefuseALargeBackupBeforeTheUpload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 257<<20)); err != nil {
		t.Fatal(err)
	}
	mixed := newCluster(t)
	mixed.older = errors.New("upgrade s2 first")
	h := &backup.Handler{Restorer: restorer(t, mixed, encryption.Ring{}, nil), Allow: func(*http.Request) bool { return true }}
	released := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusMethodNotAllowed) }
	for want, handler := range map[string]http.HandlerFunc{"upgrade s2 first": h.Restore, "holt upgrade": released} {
		server := httptest.NewServer(handler)
		api, err := client.New([]string{server.URL}, nil, "test")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := backup.NewClient(api).Restore(t.Context(), path, encryption.Ring{}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		api.Close()
		server.Close()
	}
}
