package image_test

import (
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

func TestImagesOfEachRelease(t *testing.T) {
	releasedata.Each(t, func(t *testing.T, dir string) {
		s := openStore(t, filepath.Join(dir, "agent", "images"), image.Options{})
		if diff := cmp.Diff(releasedata.Read[[]image.Image](t, dir, "images.json"), s.List()); diff != "" {
			t.Errorf("the images (-release +this build):\n%s", diff)
		}
		if img, ok := s.Lookup("holt.local/whoami:1"); !ok || len(img.Layers) == 0 {
			t.Errorf("holt.local/whoami:1 is %+v", img)
		}
	})
}
