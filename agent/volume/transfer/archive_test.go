package transfer

import (
	"bytes"
	"os"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/deeptree"
	"github.com/holt-project/holt/internal/volumearchive"
)

func TestATruncatedImageIsTheUsersError(t *testing.T) {
	path := t.TempDir() + "/image"
	testkit.Must(t, os.WriteFile(path, bytes.Repeat([]byte("data"), 1<<16), 0o600))
	var archive bytes.Buffer
	testkit.Must(t, imageAt(path).writeArchive(&archive))
	archive.Truncate(archive.Len() / 2)
	err := imageAt(path).fill(t.Context(), &archive)
	if !apierrors.IsBadRequest(err) || !strings.Contains(err.Error(), volumearchive.ErrDamaged.Error()) ||
		!strings.Contains(err.Error(), "export the archive again") {
		t.Errorf("got %v", err)
	}
}

func TestLongPathsAreAConflict(t *testing.T) {
	c := content{path: t.TempDir()}
	testkit.Must(t, c.checkPaths(t.Context()))
	deeptree.Create(t, c.path, 17)
	if err := c.checkPaths(t.Context()); !apierrors.IsConflict(err) || !strings.Contains(err.Error(), "./ddd") {
		t.Errorf("got %v", err)
	}
}
