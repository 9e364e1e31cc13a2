package control_test

import (
	"context"
	"io"
	"log"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/image/control"
)

// serve serves an empty store and gives a client and the run folder.
func serve(t *testing.T) (*control.Client, string) {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	store, err := image.Open(t.TempDir(), image.Options{}, quiet)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- control.Serve(ctx, dir, store, quiet) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	c := control.New(dir)
	for { // until it listens
		if _, err := c.List(t.Context()); err == nil {
			return c, dir
		}
		if t.Context().Err() != nil {
			t.Fatal("it does not answer")
		}
		runtime.Gosched()
	}
}

func TestImagesOfARunningAgent(t *testing.T) {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	ref, err := name.ParseReference(strings.TrimPrefix(server.URL, "http://") + "/pulled:1")
	if err != nil {
		t.Fatal(err)
	}
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH})
	if err != nil {
		t.Fatal(err)
	}
	if err := remote.Write(ref, img); err != nil {
		t.Fatal(err)
	}
	archive := filepath.Join(t.TempDir(), "a.tar")
	imported, err := name.NewTag("holt.local/imported:1")
	if err != nil {
		t.Fatal(err)
	}
	other, err := mutate.Config(img, v1.Config{Cmd: []string{"other"}})
	if err != nil {
		t.Fatal(err)
	}
	if err := tarball.WriteToFile(archive, imported, other); err != nil {
		t.Fatal(err)
	}

	c, dir := serve(t)
	if got, err := c.Pull(t.Context(), ref.Name(), func(control.Update) {}); err != nil || len(got) != 1 {
		t.Fatalf("pull: %v, %v", got, err)
	}
	if got, err := c.Import(t.Context(), archive); err != nil || len(got) != 1 || got[0].Names[0] != imported.Name() {
		t.Fatalf("import: %v, %v", got, err)
	}
	if got, err := c.List(t.Context()); err != nil || len(got) != 2 {
		t.Errorf("list: %v, %v", got, err)
	}
	if err := c.Remove(t.Context(), ref.Name()); err != nil {
		t.Error(err)
	}
	for what, err := range map[string]error{
		"not found": c.Remove(t.Context(), ref.Name()),
		"no such file": func() error {
			_, err := c.Import(t.Context(), "/nothing/here.tar")
			return err
		}(),
		"UPPER": func() error {
			_, err := c.Pull(t.Context(), "UPPER/x", func(control.Update) {})
			return err
		}(),
		"--run-dir": func() error {
			_, err := control.New(t.TempDir()).List(t.Context())
			return err
		}(),
	} {
		if err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("error %v, want one with %q", err, what)
		}
	}
	if info, err := os.Stat(filepath.Join(dir, "images")); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("others may enter the socket's folder: %v, %v", info, err)
	}
}
