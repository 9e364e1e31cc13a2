package apply_test

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAViewListsOnceAndNeverGoesBack(t *testing.T) {
	pod := func(name string, revision int) string {
		return fmt.Sprintf(`{"metadata": {"namespace": "shop", "name": %q, "uid": %[1]q, "resourceVersion": "%d"}}`, name, revision)
	}
	var lists atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/api/v1":
			fmt.Fprint(w, `{"resources": [{"name": "pods", "kind": "Pod", "namespaced": true}, {"name": "secrets", "kind": "Secret", "namespaced": true}]}`)
		case r.URL.Path != "/api/v1/namespaces/shop/pods":
			w.WriteHeader(http.StatusForbidden)
		case r.URL.Query().Has("watch"):
			fmt.Fprintf(w, `{"type": "MODIFIED", "object": %s} {"type": "DELETED", "object": %s} {"type": "ADDED", "object": %s}`,
				pod("written", 3), pod("deleted", 4), pod("last", 5))
			testkit.Must(t, http.NewResponseController(w).Flush())
			<-r.Context().Done()
		default:
			lists.Add(1)
			fmt.Fprintf(w, `{"metadata": {"resourceVersion": "2"}, "items": [%s, %s]}`, pod("written", 1), pod("deleted", 2))
		}
	}))
	defer server.Close()
	api, err := client.New([]string{server.URL}, &tls.Config{}, "test")
	testkit.Must(t, err)
	view := apply.New(api, "test").NewView()
	for range 2 {
		testkit.Must(t, view.Load(t.Context(), []schema.GroupKind{{Kind: "Pod"}, {Kind: "Secret"}}, []string{"shop"}, ""))
	}
	add := func(name string, revision int) {
		u := &unstructured.Unstructured{}
		testkit.Must(t, u.UnmarshalJSON([]byte(`{"apiVersion": "v1", "kind": "Pod", `+pod(name, revision)[1:])))
		view.Add(u)
	}
	objects := func() (all []string) {
		for _, u := range view.Objects() {
			all = append(all, fmt.Sprint(apply.Name(u), "@", apply.Revision(u)))
		}
		return slices.Sorted(slices.Values(all))
	}

	add("written", 9)
	defer view.Follow(t.Context())()
	for !slices.Contains(objects(), "pod/last@5") {
		<-view.Changed()
	}
	add("deleted", 3)
	if got := objects(); !slices.Equal(got, []string{"pod/last@5", "pod/written@9"}) || lists.Load() != 1 || len(view.Forbidden()) != 1 {
		t.Errorf("got %v after %d lists, and %v is forbidden", got, lists.Load(), view.Forbidden())
	}
}
