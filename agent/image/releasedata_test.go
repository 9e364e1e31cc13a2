package image_test

import (
	"fmt"
	"path/filepath"
	"strings"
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

func TestPushedImagesOfEachRelease(t *testing.T) {
	releasedata.EachApp(t, func(t *testing.T, dir string) {
		s := openStore(t, filepath.Join(dir, "agent", "images"), image.Options{})
		want := releasedata.Read[[]image.Image](t, dir, "images.json")
		if diff := cmp.Diff(want, s.List()); diff != "" {
			t.Errorf("the images (-release +this build):\n%s", diff)
		}
		if !strings.Contains(fmt.Sprint(want), "holt.local/default/note") {
			t.Errorf("the release has recorded no pushed image: %v", want)
		}
	})
}
