package server_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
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
	const path = holtapi.PathDiagnosis + "?kind=pod&namespace=default&name=p"
	token := tokenFor(t, cl)
	ask := func() int {
		code, _ := bearing(t, c, token, http.MethodGet, path)
		return code
	}
	if code := ask(); code != http.StatusForbidden {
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
	eventually(t, func() bool { return ask() == http.StatusOK }) // once the roles are aggregated
	_, body := bearing(t, c, token, http.MethodGet, path)
	var d holtapi.Diagnosis
	if err := json.Unmarshal(body, &d); err != nil || d.Placement == nil || d.Placement.Status != "There are no nodes." {
		t.Errorf("%v: %s", err, body)
	}
}

// A diagnosis quotes only objects that its caller may read, and names the gaps.
func TestDiagnosisFollowsTheCallersRights(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	create := func(resource schema.GroupVersionResource, obj client.Object) {
		t.Helper()
		if err := cl.Create(t.Context(), resource, obj); err != nil && !apierrors.IsAlreadyExists(err) {
			t.Fatal(err)
		}
	}
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "default", Name: name} }
	create(accounts, &corev1.ServiceAccount{ObjectMeta: named("robot")})
	create(secrets, &corev1.Secret{ObjectMeta: named("users"), StringData: map[string]string{"auth": "ann:$6$a$b"}})
	create(services, &corev1.Service{ObjectMeta: named("web"),
		Spec: corev1.ServiceSpec{Selector: map[string]string{"app": "wanted"}, Ports: []corev1.ServicePort{{Port: 80}}}})
	pod := hungry("p")
	pod.Labels = map[string]string{"app": "hidden"}
	create(pods, pod)
	create(networkingv1.SchemeGroupVersion.WithResource("ingresses"), ingresstest.New("site", "Prefix h.example/ web", "auth-type: basic", "auth-secret: users"))

	token := tokenFor(t, cl)
	ask := func() (int, string) {
		code, body := bearing(t, c, token, http.MethodGet, "/holt/v1/diagnosis?kind=ing&namespace=default&name=site")
		return code, string(body)
	}
	if code, body := ask(); code != http.StatusForbidden {
		t.Fatalf("without a right to the Ingress: %d %s", code, body)
	}
	grants := []struct{ resources, reveals, gap string }{
		{"ingresses", "no ready node", "service/web in default, which you are not allowed to get"},
		{"services,endpointslices", "has no ready endpoint", "pods in default, which you are not allowed to list"},
		{"pods", "app=hidden", "secret/users in default, which you are not allowed to get"},
		{"secrets", "line 1 has no hash", ""},
	}
	for i, g := range grants {
		name := fmt.Sprint("grant-", i)
		create(rbacv1.SchemeGroupVersion.WithResource("roles"), &rbacv1.Role{ObjectMeta: named(name),
			Rules: []rbacv1.PolicyRule{{APIGroups: []string{"*"}, Resources: strings.Split(g.resources, ","), Verbs: []string{"get", "list"}}}})
		create(rbacv1.SchemeGroupVersion.WithResource("rolebindings"), &rbacv1.RoleBinding{ObjectMeta: named(name),
			RoleRef:  rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: name},
			Subjects: []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: "default", Name: "robot"}}})
		var body string
		eventually(t, func() bool {
			_, body = ask()
			return strings.Contains(body, g.reveals)
		})
		if !strings.Contains(body, g.gap) {
			t.Errorf("with %s, the gap %q is not named: %s", g.resources, g.gap, body)
		}
		for _, later := range grants[i+1:] {
			if strings.Contains(body, later.reveals) {
				t.Errorf("without %s, the answer has %q", later.resources, later.reveals)
			}
		}
	}
	for query, want := range map[string]int{"kind=pod&namespace=default&name=q": http.StatusNotFound, "kind=pod&namespace=kube-system&name=q": http.StatusForbidden,
		"kind=node&namespace=default&name=q": http.StatusForbidden, "kind=secret&namespace=default&name=users": http.StatusBadRequest, "kind=pod&name=p": http.StatusBadRequest} {
		if code, body := bearing(t, c, token, http.MethodGet, "/holt/v1/diagnosis?"+query); code != want {
			t.Errorf("%s: %d %s, want %d", query, code, body, want)
		}
	}
}
