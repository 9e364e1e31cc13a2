package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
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
			if _, err := r.Restore(ctx, bytes.NewReader(test.file), holtapi.RestoreOptions{}); !errors.Is(err, test.want) {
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
			_, err := restorer(t, c, encryption.Ring{}, nil).Restore(t.Context(), bytes.NewReader(file), holtapi.RestoreOptions{})
			if took := time.Since(began); err != nil || took != want {
				t.Errorf("commands of %s: the restore took %s, %v", each, took, err)
			}
		})
	}
}
