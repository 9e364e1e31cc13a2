package image_test

import (
	"testing"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/testkit"
)

func TestInspectAsksTheRegistryAndStoresNothing(t *testing.T) {
	r := startRegistry(t)
	s := openStore(t, t.TempDir(), quick)
	for _, content := range []string{"old", "new"} {
		want, _ := r.pushed(t, "x:latest", tarOf(t, file("a", content))).Digest()
		img, err := s.Inspect(t.Context(), r.host+"/x", image.Auth{})
		if err != nil || img.Digest != want.String() || len(img.Config.Cmd) != 1 || len(s.List()) > 0 {
			t.Fatalf("got %+v and the error %v, want the digest %s; the store has %v", img, err, want, s.List())
		}
	}
}

func TestTheHealthCheckOfAnOldRecordIsThatOfTheStoredImage(t *testing.T) {
	r := startRegistry(t)
	s := openStore(t, t.TempDir(), quick)
	r.pushed(t, "x:1", tarOf(t, file("a", "old")))
	img, err := s.Pull(t.Context(), r.host+"/x:1", image.Auth{})
	testkit.Must(t, err)
	r.pushed(t, "x:1", tarOf(t, file("a", "new")))
	img.HealthCheck = nil
	if s.CompleteHealthCheck(t.Context(), img, r.host+"/x:1", image.Auth{}) == nil {
		t.Error("the check is unknown after the tag has moved")
	}
	if check := s.CompleteHealthCheck(t.Context(), img, r.host+"/missing:1", image.Auth{}); check != nil {
		t.Errorf("got %+v without the registry's answer", check)
	}
}
