package image_test

import (
	"errors"
	"runtime"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/holt-project/holt/agent/image"
)

func TestPullChoosesThePlatform(t *testing.T) {
	r := startRegistry(t)
	mine := build(t, runtime.GOARCH, tarOf(t, file("a", "mine")))
	other := build(t, "s390x", tarOf(t, file("a", "other")))
	add := func(img v1.Image, arch string) mutate.IndexAddendum {
		return mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}}
	}
	write := func(ref string, adds ...mutate.IndexAddendum) {
		t.Helper()
		if err := remote.WriteIndex(r.parse(t, ref), mutate.AppendManifests(empty.Index, adds...), remote.WithTransport(ownTransport(t))); err != nil {
			t.Fatal(err)
		}
	}
	write("multi:1", add(other, "s390x"), add(mine, runtime.GOARCH))
	write("multi:2", add(other, "s390x"))
	s := openStore(t, t.TempDir(), quick)
	img, err := s.Pull(t.Context(), r.host+"/multi:1", image.Auth{})
	if err != nil {
		t.Fatal(err)
	}
	if want, _ := mine.ConfigName(); img.ID != want.String() || len(img.Names) != 3 {
		t.Errorf("image %s with the names %v, want %s with tag, index and manifest", img.ID, img.Names, want)
	}
	if _, err := s.Pull(t.Context(), r.host+"/multi:2", image.Auth{}); !errors.Is(err, image.ErrPlatform) {
		t.Errorf("without this platform: %v", err)
	}
}

func TestPullChoosesTheOldestVariant(t *testing.T) {
	r := startRegistry(t)
	var adds []mutate.IndexAddendum
	for _, variant := range []string{"v9", "v8.0", "v8.2"} {
		adds = append(adds, mutate.IndexAddendum{Add: build(t, runtime.GOARCH, tarOf(t, file("a", variant))),
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: runtime.GOARCH, Variant: variant}}})
	}
	if err := remote.WriteIndex(r.parse(t, "x:1"), mutate.AppendManifests(empty.Index, adds...), remote.WithTransport(ownTransport(t))); err != nil {
		t.Fatal(err)
	}
	img, err := openStore(t, t.TempDir(), quick).Pull(t.Context(), r.host+"/x:1", image.Auth{})
	if want, _ := adds[1].Add.(v1.Image).ConfigName(); err != nil || img.ID != want.String() {
		t.Errorf("got %+v, %v; want %s", img, err, want)
	}
}
