package server_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/recovery"
	"github.com/holt-project/holt/server/backup/s3/s3test"
)

// saved returns a backup of the cluster, and its header.
func saved(t *testing.T, cl *client.Client) ([]byte, backup.Header) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f")
	h, err := backup.NewClient(cl).Save(t.Context(), path, false, false)
	testkit.Must(t, err)
	file, err := os.ReadFile(path)
	testkit.Must(t, err)
	return file, h
}

func TestRestoreIntoAnEmptyFolder(t *testing.T) {
	t.Parallel()
	first := config(t, "s1")
	stopFirst := run(t, first)
	second := joining(t, first, "s2")
	stopSecond := run(t, second)
	cl := api(t, first)
	ctx := t.Context()
	testkit.Must(t, cl.Create(ctx, configMaps, note("kept")))
	file, _ := saved(t, cl)
	testkit.Must(t, cl.Create(ctx, configMaps, note("later")))
	newest := rotateRing(t, cl)
	settled(t, cl, 2, newest)
	keys := ringOf(t, first)
	lastSeen := statusOf(t, first).Revision

	next := first
	next.Name = "new"
	next.DataDir = filepath.Join(t.TempDir(), "data")
	refused := func(c server.Config, file []byte, keys encryption.Ring, want string) {
		t.Helper()
		if _, err := recovery.Restore(ctx, c.RestoreTarget(), bytes.NewReader(file), keys); !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
		if left, _ := os.ReadDir(next.DataDir); len(left) > 1 { // the lock
			t.Fatalf("after %q the folder has %v", want, left)
		}
	}
	refused(next, file, keys, "is still running")
	stopSecond()
	stopFirst()
	refused(first, file, keys, "may hold the last copy")
	refused(next, file, encryption.Ring{}, backup.ErrSealed.Error())
	refused(next, file[:len(file)-1], keys, backup.ErrDamaged.Error())

	// As after a crash just before the last step.
	_, err := recovery.Restore(ctx, next.RestoreTarget(), bytes.NewReader(file), keys)
	testkit.Must(t, errors.Join(err, os.Rename(next.DataDir+"/raft", next.DataDir+"/raft.new")))
	if err := server.Run(ctx, next); !strings.Contains(fmt.Sprint(err), "run holt server restore again") {
		t.Fatalf("a start after an interrupted restore: %v", err)
	}
	_, err = recovery.Restore(ctx, next.RestoreTarget(), bytes.NewReader(file), keys)
	testkit.Must(t, err)
	run(t, next)

	cl = api(t, first) // the old kubeconfig
	testkit.Must(t, cl.Get(ctx, configMaps, "default", "kept", &corev1.ConfigMap{}))
	if err := cl.Get(ctx, configMaps, "default", "later", &corev1.ConfigMap{}); !apierrors.IsNotFound(err) {
		t.Errorf("an object that the backup lacks: %v", err)
	}
	if got := watched(ctx, cl, lastSeen); !strings.Contains(got, `"code":410`) && !strings.Contains(got, "too old") {
		t.Errorf("a watch of the lost cluster goes on with %s", got)
	}
	if listed := report(t, cl).Keys; listed[0].ID != newest || !listed[0].Exported {
		t.Errorf("the keys are %+v, want %s first", listed, newest)
	}
	endsWith(t, start(t, second), "the cluster was recovered from another server")
	third := joining(t, first, "s3") // with the old token
	run(t, third)
	testkit.Must(t, api(t, third).Create(ctx, configMaps, note("later")))
	run(t, joining(t, next, "s4")) // with the token that the restored server has written
	sameState(t, []server.Config{next, third})
}

func TestALargeRestoreIsInterrupted(t *testing.T) {
	testkit.WithoutRace(t)
	testkit.Slow(t)
	all, stops := three(t)
	ordered := leaders(t, all)
	cl := api(t, ordered[1])
	for i := range 12 {
		cm := note(fmt.Sprint("large-", i))
		cm.BinaryData = map[string][]byte{"b": make([]byte, 1_000_000)}
		_, _ = rand.Read(cm.BinaryData["b"]) // never fails
		testkit.Must(t, cl.Create(t.Context(), configMaps, cm))
	}
	file, _ := saved(t, cl)
	testkit.Must(t, cl.Create(t.Context(), configMaps, note("later")))
	send := func(ctx context.Context, body func() (io.ReadCloser, error)) error {
		return cl.Do(ctx, client.Request{Method: http.MethodPost, Path: holtapi.PathSnapshotRestore, Body: body}, nil)
	}
	staged := func() bool { // a backup's digest leaves out what is staged
		before := statusOf(t, ordered[1])
		body, err := cl.Stream(t.Context(), client.Request{Method: http.MethodGet, Path: holtapi.PathSnapshotSave})
		if err != nil {
			return true
		}
		defer body.Close()
		f, err := backup.Open(body)
		return err != nil || f.Digest != before.Digest
	}
	stopLeader := func(func()) {
		leader := leaders(t, all)[0]
		if leader.Name == ordered[1].Name {
			ordered[1] = ordered[2]
			cl = api(t, ordered[2])
		}
		for i, c := range all {
			if c.Name == leader.Name {
				stops[i]()
			}
		}
	}
	for _, interrupt := range []func(cancel func()){func(cancel func()) { cancel() }, stopLeader} {
		ctx, cancel := context.WithCancel(t.Context())
		r, w := io.Pipe()
		ended := make(chan error, 1)
		go func() { ended <- send(ctx, func() (io.ReadCloser, error) { return r, nil }) }()
		_, err := w.Write(file[:len(file)-1000])
		testkit.Must(t, err)
		eventually(t, staged)
		interrupt(cancel)
		w.CloseWithError(context.Canceled)
		cancel()
		if <-ended == nil {
			t.Fatal("an incomplete restore has succeeded")
		}
		eventually(t, func() bool { return !staged() })
		testkit.Must(t, cl.Get(t.Context(), configMaps, "default", "later", &corev1.ConfigMap{}))
	}
}

func TestStatusWarnsOfKeysThatWereNeverExported(t *testing.T) {
	t.Parallel()
	local := config(t, "s1")
	uploading := config(t, "s1")
	uploading.SnapshotInterval = time.Hour
	uploading.SnapshotKeep = 1
	uploading.SnapshotS3 = "s3://bucket/prod/"
	uploading.SnapshotS3Keep = 1
	uploading.S3 = s3test.New(t).Config
	for _, c := range []server.Config{local, uploading} {
		run(t, c)
		cl := api(t, c)
		want := func(when string, warning bool) {
			t.Helper()
			report, err := cl.Fetch(t.Context(), holtapi.PathOverview)
			testkit.Must(t, err)
			if bytes.Contains(report, []byte("never been exported")) != warning ||
				bytes.Contains(report, []byte("keyring.json")) { // the advice must not overwrite a key ring
				t.Errorf("S3 %q, %s: %s", c.SnapshotS3, when, report)
			}
		}
		mark := func(m holtapi.KeyMarks) {
			testkit.Must(t, cl.Do(t.Context(), client.Request{Method: http.MethodPost, Path: holtapi.PathKeyMarks, Query: m.Query()}, nil))
		}
		for _, key := range []func() string{ringOf(t, c).Primary, func() string { return rotateRing(t, cl) }} {
			ids := []string{key()}
			want("with a new key", c.SnapshotS3 != "")
			mark(holtapi.KeyMarks{Saved: ids})
			want("after a save", true)
			mark(holtapi.KeyMarks{Exported: ids})
			want("after the export", false)
		}
	}
}
