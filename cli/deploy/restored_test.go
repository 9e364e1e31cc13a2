package deploy

import (
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestACopiedRecordRemembersItsFirstNamespace(t *testing.T) {
	saved := newRecord("shop", "shop").object()
	for _, namespace := range []string{"staging", "preview"} {
		testkit.Must(t, EditForCopy(saved, nil))
		copied := newRecord(namespace, "shop")
		saved.SetLabels(map[string]string{idLabel: copied.id()})
		testkit.Must(t, copied.read(saved))
		if copied.origin != "shop" {
			t.Errorf("the copy in %s has the origin %q", namespace, copied.origin)
		}
		saved = copied.object()
	}
}
