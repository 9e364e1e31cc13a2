package imagebackup_test

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/testkit"
)

func TestTheBlobsOfARecoveryPointStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := newDirectory(t)
		l := newLeader(t, dir, newRing(t))
		var catalogIsReadable atomic.Bool
		l.Retained = func(context.Context) ([]images.Blob, error) {
			if !catalogIsReadable.Load() {
				return nil, errors.New("the catalog is damaged")
			}
			return []images.Blob{blobOf("in a point")}, nil
		}
		l.push("in a point", "in none")
		l.cluster.Delete(manifestOf("in a point"))
		l.cluster.Delete(manifestOf("in none"))
		testkit.Must(t, l.Store(t.Context(), "uid", []images.Blob{blobOf("in a point"), blobOf("in none")}))
		expectError(t, l.Store(t.Context(), "uid", []images.Blob{blobOf("lost")}), "no reachable server")

		l.lead()
		pass(5 * interval)
		testkit.Must(t, verify(t, dir, l.Ring(), "in a point", "in none"))
		catalogIsReadable.Store(true)
		pass(interval)
		expectError(t, verify(t, dir, l.Ring(), "in none"), "has no file")
		var content []byte
		testkit.Must(t, l.Reader(t.Context())(blobOf("in a point"), func(r io.Reader) (err error) {
			content, err = io.ReadAll(r)
			return err
		}))
		if string(content) != "in a point" {
			t.Errorf("the blob is %q", content)
		}
	})
}
