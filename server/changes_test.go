package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

// The history has the users' writes and their managers. It has neither the cluster's first objects nor the replay of the log.
func TestHistoryOfCustomObjectsOutlivesARestart(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	stop := run(t, c)
	cl := api(t, c)
	apply := func(manager, path, body string) error {
		return cl.Do(t.Context(), client.Request{Method: http.MethodPatch, Path: path, Query: "force=true&fieldManager=" + manager,
			ContentType: "application/apply-patch+yaml", Body: []byte(body)}, nil)
	}
	history := func(query string) (lines []string) {
		var page holtapi.HistoryPage
		testkit.Must(t, cl.Do(t.Context(), client.Request{Method: http.MethodGet, Path: holtapi.PathChanges, Query: query}, &page))
		for _, c := range page.Changes {
			if c.User != "admin" {
				t.Errorf("the user of %+v is not admin", c)
			}
			lines = append([]string{c.Author + " " + c.Kind + " " + c.Summary}, lines...)
		}
		return lines
	}
	for i, manager := range []string{"ann", "bob"} {
		testkit.Must(t, apply(manager, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/toys.example.org", `{apiVersion: apiextensions.k8s.io/v1,
 kind: CustomResourceDefinition, metadata: {name: toys.example.org}, spec: {group: example.org, scope: Namespaced, names: {plural: toys, kind: Toy},
 versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true, title: `+manager+`}}}]}}`))
		eventually(t, func() bool {
			return apply(manager, "/apis/example.org/v1/namespaces/default/toys/ball",
				fmt.Sprintf("{apiVersion: example.org/v1, kind: Toy, metadata: {name: ball}, spec: {size: %d}, status: {size: %[1]d}}", i)) == nil
		})
	}
	eventually(t, func() bool { return len(history("kind=Toy&namespace=default&name=ball")) == 2 })
	stop()
	run(t, c)
	cl = api(t, c)
	testkit.Must(t, cl.Create(t.Context(), accounts, &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "robot"}}))
	eventually(t, func() bool { return len(history("name=robot")) == 1 })
	want := []string{"ann customresourcedefinition created", "ann toy created",
		"bob customresourcedefinition versions[v1].schema.openAPIV3Schema.title ann → bob", "bob toy size 0 → 1"}
	if got := history("type=created,edited,deleted"); fmt.Sprint(got[:len(got)-1]) != fmt.Sprint(want) {
		t.Errorf("%q", got)
	}
	if _, body := bearing(t, c, tokenFor(t, cl), http.MethodGet, holtapi.PathChanges); !strings.Contains(string(body), `"changes":[]`) {
		t.Errorf("a user without rights gets %s", body)
	}
}
