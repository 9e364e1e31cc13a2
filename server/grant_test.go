package server_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/credentials"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	rbacPath = "/apis/rbac.authorization.k8s.io/v1"
	// rootPod is the template of a pod that the level baseline forbids.
	rootPod = `{metadata: {labels: {a: b}}, spec: {hostPID: true, restartPolicy: %s, containers: [{name: c, image: i}]}}`
)

// grantor grants roles as holt kubeconfig does. admin stands for everyone else who writes to the cluster.
type grantor struct {
	*testing.T
	holt  *client.Client
	admin apiCaller
}

func (g grantor) grant(user, role, namespace string) error {
	plan, err := credentials.Grant{Role: role, Namespace: namespace}.Plan(g.Context(), g.holt, user)
	if err != nil {
		return err
	}
	return plan.Apply(g.Context(), g.holt, func(change string) { g.Log(change) })
}

func (g grantor) wantRejected(role, namespace string, parts ...string) {
	g.Helper()
	err := g.grant("eve", role, namespace)
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(err), part) {
			g.Errorf("the role %s in %q: got %v, want %q", role, namespace, err, part)
		}
	}
}

func (g grantor) create(path, object string) { g.admin.must(g.T, "POST", path, object) }

func (g grantor) wantLevel(namespace, want string) {
	g.Helper()
	var ns corev1.Namespace
	testkit.Must(g, g.holt.Get(g.Context(), namespaces, "", namespace, &ns))
	if level := ns.Labels["pod-security.kubernetes.io/enforce"]; level != want {
		g.Errorf("the namespace %s has the level %q, want %q", namespace, level, want)
	}
}

func (g grantor) readsSecrets(user, namespace string) bool {
	review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{User: user,
		ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: "get", Resource: "secrets", Namespace: namespace}}}
	testkit.Must(g, g.holt.Create(g.Context(), authorizationv1.SchemeGroupVersion.WithResource("subjectaccessreviews"), review))
	return review.Status.Allowed
}

func TestGrants(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	holt, err := kubeconfig.Connect(t.Context(), filepath.Join(c.DataDir, "admin.kubeconfig"), "holt/test")
	testkit.Must(t, err)
	defer holt.Close()
	g := grantor{t, holt, adminOf(t, c)}
	for _, name := range []string{"shop", "blog", "tools", "operator"} {
		g.create("/api/v1/namespaces", `{metadata: {name: `+name+`}}`)
	}
	g.checkConfinement()
	g.checkRejections()
	g.checkReplacement()
}

func (g grantor) checkConfinement() {
	testkit.Must(g, g.grant("ann", "view", "shop"))
	g.wantLevel("shop", "")
	g.create(rbacPath+"/clusterroles", `{metadata: {name: restarter}, rules: [{apiGroups: [apps], resources: [deployments], verbs: [patch]}]}`)
	testkit.Must(g, g.grant("ann", "restarter", "shop"))
	g.wantLevel("shop", "baseline")

	g.create("/api/v1/namespaces", `{metadata: {name: strict, labels: {pod-security.kubernetes.io/enforce: restricted}}}`)
	testkit.Must(g, g.grant("ann", "admin", "strict"))
	g.wantLevel("strict", "restricted")
}

func (g grantor) checkRejections() {
	g.wantRejected("edit", "", "--namespace", "--role cluster-admin")
	g.wantRejected("cluster-admin", "shop", "change the Pod Security level", "--role admin")
	g.wantRejected("edit", "kube-system", "choose another namespace")

	// Neither workload has a pod.
	g.create("/apis/apps/v1/namespaces/tools/deployments",
		`{metadata: {name: asleep}, spec: {replicas: 0, selector: {matchLabels: {a: b}}, template: `+fmt.Sprintf(rootPod, "Always")+`}}`)
	g.create("/apis/batch/v1/namespaces/tools/cronjobs",
		`{metadata: {name: nightly}, spec: {suspend: true, schedule: "@daily", jobTemplate: {spec: {template: `+fmt.Sprintf(rootPod, "Never")+`}}}}`)
	eventually(g.T, func() bool {
		code, _ := g.admin.try(g.T, "GET", "/api/v1/namespaces/tools/serviceaccounts/default", "")
		return code == 200
	})
	g.create("/api/v1/namespaces/tools/pods", `{metadata: {name: bare}, spec: {hostNetwork: true, containers: [{name: c, image: i}]}}`)
	g.wantRejected("edit", "tools", "deployment/asleep: host namespaces", "cronjob/nightly", "pod/bare", "enforce=privileged")
	g.wantLevel("tools", "")

	g.create("/api/v1/namespaces/operator/serviceaccounts", `{metadata: {name: robot}}`)
	g.create(rbacPath+"/clusterrolebindings", `{metadata: {name: robot}, roleRef: {kind: ClusterRole, name: edit},
		subjects: [{kind: ServiceAccount, namespace: operator, name: robot}]}`)
	g.wantRejected("edit", "operator", "serviceaccount/robot")
	for _, namespace := range []string{"shop", "tools", "operator"} {
		if g.readsSecrets("eve", namespace) {
			g.Errorf("a rejected grant has taken effect in %s", namespace)
		}
	}

	g.admin.must(g.T, "PATCH", "/api/v1/namespaces/tools", `{"metadata":{"labels":{"pod-security.kubernetes.io/enforce":"privileged"}}}`)
	testkit.Must(g, g.grant("eve", "edit", "tools"))
	g.wantLevel("tools", "privileged")
}

func (g grantor) checkReplacement() {
	for _, step := range []struct {
		role, namespace string
		inShop, inBlog  bool
	}{
		{"cluster-admin", "", true, true},
		{"edit", "shop", true, false},
		{"edit", "shop", true, false},
		{"admin", "blog", true, true},
		{"view", "shop", false, true},
		{"view", "", false, false},
	} {
		testkit.Must(g, g.grant("bob", step.role, step.namespace))
		if g.readsSecrets("bob", "shop") != step.inShop || g.readsSecrets("bob", "blog") != step.inBlog {
			g.Errorf("the user's access to Secrets is wrong after the step %+v", step)
		}
	}

	g.create(rbacPath+"/namespaces/shop/rolebindings",
		`{metadata: {name: "holt-kubeconfig:cy:edit"}, roleRef: {kind: ClusterRole, name: edit}, subjects: [{kind: User, name: cy}]}`)
	testkit.Must(g, g.grant("cy", "edit", "blog"))
	g.admin.must(g.T, "PATCH", rbacPath+"/namespaces/blog/rolebindings/holt-kubeconfig:cy:edit",
		`{"subjects":[{"kind":"User","name":"cy"},{"kind":"User","name":"dan"}]}`)
	testkit.Must(g, g.grant("cy", "view", ""))
	if !g.readsSecrets("cy", "shop") || !g.readsSecrets("dan", "blog") {
		g.Error("a role that someone else has granted is gone")
	}
	if g.readsSecrets("cy", "blog") {
		g.Error("the user keeps a role, because someone has added another user to its binding")
	}
}
