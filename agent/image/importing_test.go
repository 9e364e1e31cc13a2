package image_test

import (
	"io"
	"log"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/testkit"
)

// A pull asks the registry also on a node with an import folder: the tag may have moved.
func TestAPullBringsWhatTheTagMeansNow(t *testing.T) {
	testkit.RequireRoot(t) // unpacking a layer calls lchown
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	tag, err := name.NewTag(strings.TrimPrefix(server.URL, "http://") + "/x:latest")
	if err != nil {
		t.Fatal(err)
	}
	store, err := image.Open(t.TempDir(), image.Options{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	images := image.Importing{Store: store, Dir: t.TempDir()}
	for range 2 {
		pushed, err := random.Image(10, 1)
		if err != nil {
			t.Fatal(err)
		}
		if err := remote.Write(tag, pushed); err != nil {
			t.Fatal(err)
		}
		want, err := pushed.ConfigName()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := images.Pull(t.Context(), tag.Name(), image.Auth{}); err != nil || got.ID != want.String() {
			t.Errorf("image %s, %v, want %s", got.ID, err, want)
		}
	}
}
