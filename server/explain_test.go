package server_test

import (
	"encoding/json"
	"net/http"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server/scheduler"
)

// Only a user with the right to get a pod may ask why it has no node.
func TestWhy(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	for _, err := range []error{
		cl.Create(t.Context(), accounts, &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "robot"}}),
		cl.Create(t.Context(), pods, hungry("p")),
	} {
		if err != nil && !apierrors.IsAlreadyExists(err) {
			t.Fatal(err)
		}
	}
	var e scheduler.Explanation
	if err := cl.Do(t.Context(), client.Request{Method: http.MethodGet, Path: "/holt/v1/why/default/p"}, &e); err != nil || e.Status != "There are no nodes." {
		t.Errorf("%v %+v", err, e)
	}
	if err := cl.Do(t.Context(), client.Request{Method: http.MethodGet, Path: "/holt/v1/why/default/q"}, &e); !apierrors.IsNotFound(err) {
		t.Errorf("a pod that is not there: %v", err)
	}
	token := tokenFor(t, cl)
	ask := func(path string) int {
		code, _ := bearing(t, c, token, http.MethodGet, path)
		return code
	}
	if code := ask("/holt/v1/why/default/p"); code != http.StatusForbidden {
		t.Errorf("without a right to the pod: %d", code)
	}
	err := cl.Create(t.Context(), rbacv1.SchemeGroupVersion.WithResource("rolebindings"), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "robot"},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "view"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: "default", Name: "robot"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { return ask("/holt/v1/why/default/p") == http.StatusOK }) // once the roles are aggregated
	_, body := bearing(t, c, token, http.MethodGet, "/holt/v1/why/default/p")
	if err := json.Unmarshal(body, &e); err != nil || e.Name != "p" {
		t.Errorf("%v: %s", err, body)
	}
	for _, path := range []string{"/holt/v1/why/kube-system/p", "/holt/v1/why/default/p/log", "/holt/v1/why/default", "/holt/v1/why/", "/holt/v1/why/default/../p"} {
		if code := ask(path); code == http.StatusOK {
			t.Errorf("%s is answered", path)
		}
	}
}
