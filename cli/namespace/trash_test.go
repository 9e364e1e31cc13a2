package namespace

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/holtapi"
)

func TestOnlyAnUnambiguousNamespaceIsErased(t *testing.T) {
	trash := []holtapi.TrashedNamespace{{Name: "shop", UID: "1"}, {Name: "shop", UID: "2"}, {Name: "blog", UID: "3"}}
	for argument, want := range map[string]string{"blog": "3 <nil>", "2": "2 <nil>", "shop": "pass the UID", "wiki": "is not in the trash"} {
		found, err := selectTrashed(trash, argument)
		got := fmt.Sprintf("%s %v", found.UID, err)
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", argument, got, want)
		}
	}
}
