package debianimage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

func TestAnArchiveIsWrittenAgainOnlyAfterAChange(t *testing.T) {
	source := filepath.Join(t.TempDir(), "program")
	archive := filepath.Join(t.TempDir(), "x.tar")
	var last os.FileInfo
	for _, step := range []struct {
		content, user string
		written       bool
	}{{"one", "0", true}, {"one", "0", false}, {"two", "0", true}, {"two", "7", true}} {
		if err := os.WriteFile(source, []byte(step.content), 0o600); err != nil {
			t.Fatal(err)
		}
		spec := ociarchive.Spec{Name: "holt.local/x:1", Layers: []ociarchive.Layer{{"/program": {Source: source}}}}
		spec.Config.User = step.user
		if err := Refresh(archive, spec); err != nil {
			t.Fatal(err)
		}
		now, err := os.Stat(archive)
		if err != nil {
			t.Fatal(err)
		}
		if os.SameFile(last, now) == step.written {
			t.Errorf("%+v: written is %t", step, !step.written)
		}
		last = now
	}
}
