package volumes

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/volumes/repository"
)

func TestAKeyFileOfResticIsReplacedDespiteInterruptions(t *testing.T) {
	w := newResticWorld(t)
	ctx := t.Context()
	repo := w.store.Repository("a")
	credentials := restic.Credentials{Password: repository.Password(w.Keys().Keys()[0], "a")}
	_, err := w.Restic.Run(ctx, restic.Command{Args: []string{"init"}, Repository: repo.NewSession(repository.Manage), Credentials: credentials})
	testkit.Must(t, err)
	original, err := repo.Keys(ctx)
	testkit.Must(t, err)
	content, err := repo.Files.Read(ctx, "keys/"+original[0], 1<<20)
	testkit.Must(t, err)

	healthy := w.store
	for allowed := 0; ; allowed++ {
		testkit.Must(t, os.RemoveAll(repo.Files.Address("keys")))
		testkit.Must(t, repo.Files.Write(ctx, "keys/"+original[0], content))
		testkit.Must(t, w.recordKey(ctx, "a", w.Keys().Primary(), original[0]))
		writes := 0
		w.store = NewStore(w.Location.Guarded(func(context.Context) error {
			writes++
			if writes > allowed {
				return &location.Error{Err: errors.New("crashed")}
			}
			return nil
		}), w.Restic)
		testkit.Must(t, w.store.Catalog.Load(ctx))
		_, _, err := w.prepareRepository(ctx, "a")
		w.store = healthy
		testkit.Must(t, w.store.Catalog.Load(ctx))
		w.updateKeys(ctx)
		files, listErr := repo.Keys(ctx)
		testkit.Must(t, listErr)
		recorded := slices.Collect(maps.Values(w.contents().Repositories["a"].Keys))
		if len(files) != 1 || !slices.Equal(files, recorded) {
			t.Fatalf("after %d writes, the files are %v and the catalog has %v: %v", allowed, files, recorded, err)
		}
		if err == nil {
			break
		}
		if !strings.Contains(err.Error(), "crashed") {
			t.Fatal(err)
		}
	}
	if isSlow, err := repo.IsSlowKey(ctx, w.contents().Repositories["a"].Keys[w.Keys().Primary()]); isSlow || err != nil {
		t.Errorf("the new key is slow too, or unreadable: %v", err)
	}
	w.expectDump(w.saveDump("rows"), "rows")
}
