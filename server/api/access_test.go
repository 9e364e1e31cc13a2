package api_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/server/admission/escalation"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rbac"
	"github.com/holt-project/holt/server/auth/review"
)

// byName takes the user's name and groups from headers; without them it is an administrator.
type byName struct{}

func (byName) Authenticate(r *http.Request) (auth.User, error) {
	u := auth.User{Name: r.Header.Get("Test-User"), Groups: []string{auth.AuthenticatedGroup}}
	if u.Name == "" {
		u.Groups = append(u.Groups, auth.AdminGroup)
	}
	return u, nil
}

// guarded is a cluster that decides by its roles.
func guarded(t *testing.T) *cluster {
	t.Helper()
	return newCluster(t, func(cfg *api.Config) {
		roles := rbac.New(cfg.Store.View)
		authz := auth.NewAuthorizer(cfg.Store.View, roles)
		desk := review.NewHandler(authz, roles, time.Now)
		cfg.Auth = byName{}
		cfg.Authz = authz
		cfg.Admission.Validating = append(cfg.Admission.Validating, escalation.Guard(authz))
		cfg.Answers = map[schema.GroupVersionKind]api.Answer{
			authorizationv1.SchemeGroupVersion.WithKind("SelfSubjectAccessReview"): func(ctx context.Context, q api.Review) error {
				return desk.OwnAccess(ctx, q.User, q.Body.(*authorizationv1.SelfSubjectAccessReview))
			},
			authorizationv1.SchemeGroupVersion.WithKind("LocalSubjectAccessReview"): func(ctx context.Context, q api.Review) error {
				return desk.LocalAccess(ctx, q.Namespace, q.Body.(*authorizationv1.LocalSubjectAccessReview))
			},
		}
	})
}

const (
	rbacPath = "/apis/rbac.authorization.k8s.io/v1"
	inSpace  = rbacPath + "/namespaces/default"
)

func TestRolesDecide(t *testing.T) {
	c := guarded(t)
	s := c.must("GET", configMaps, "", 403, "Test-User", "bob").status(t)
	if want := `configmaps is forbidden: User "bob" cannot list resource "configmaps" in API group "" in the namespace "default"`; s.Message != want {
		t.Error(s.Message)
	}
	c.must("POST", inSpace+"/roles", `{"metadata":{"name":"r"},"rules":[{"apiGroups":[""],"resources":["configmaps"],"verbs":["get","list","patch"]}]}`, 201)
	c.must("POST", inSpace+"/rolebindings", `{"metadata":{"name":"r"},"roleRef":{"kind":"Role","name":"r"},"subjects":[{"kind":"User","name":"bob"}]}`, 201)
	c.must("GET", configMaps, "", 200, "Test-User", "bob")
	c.must("GET", configMaps, "", 403, "Test-User", "ann")
	c.must("POST", configMaps, configMap("a", "1"), 403, "Test-User", "bob")
	// An apply is a patch; that it creates, it must be allowed to as well.
	apply := `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"}}`
	c.must("PATCH", configMaps+"/a?fieldManager=m", apply, 403, "Test-User", "bob", "Content-Type", "application/apply-patch+yaml")
	c.must("PATCH", configMaps+"/a?fieldManager=m", apply, 201, "Content-Type", "application/apply-patch+yaml")
	c.must("PATCH", configMaps+"/a?fieldManager=n", apply, 200, "Test-User", "bob", "Content-Type", "application/apply-patch+yaml")
	c.must("DELETE", inSpace+"/rolebindings/r", "", 200)
	c.must("GET", configMaps, "", 403, "Test-User", "bob")
}

func TestNobodyGrantsMoreThanTheyHave(t *testing.T) {
	c := guarded(t)
	c.must("POST", inSpace+"/roles", `{"metadata":{"name":"owner"},"rules":[{"apiGroups":["rbac.authorization.k8s.io"],"resources":["roles","rolebindings"],"verbs":["*"]},{"apiGroups":[""],"resources":["pods"],"verbs":["get"]}]}`, 201)
	c.must("POST", inSpace+"/rolebindings", `{"metadata":{"name":"owner"},"roleRef":{"kind":"Role","name":"owner"},"subjects":[{"kind":"User","name":"bob"}]}`, 201)
	const (
		mild = `{"apiVersion":"rbac.authorization.k8s.io/v1","kind":"Role","metadata":{"name":"x"},"rules":[{"apiGroups":[""],"resources":["pods"],"verbs":["get"]}]}`
		more = `{"apiVersion":"rbac.authorization.k8s.io/v1","kind":"Role","metadata":{"name":"x"},"rules":[{"apiGroups":[""],"resources":["secrets"],"verbs":["get"]}]}`
	)
	as := []string{"Test-User", "bob"}
	c.must("POST", inSpace+"/roles", more, 201, as...) // every verb on roles is escalate as well
	c.must("PUT", inSpace+"/roles/owner", `{"metadata":{"name":"owner"},"rules":[{"apiGroups":["rbac.authorization.k8s.io"],"resources":["roles","rolebindings"],"verbs":["get","create","update","patch"]},{"apiGroups":[""],"resources":["pods"],"verbs":["get"]}]}`, 200)
	c.must("PUT", inSpace+"/roles/x", more, 200, as...) // as it is
	c.must("PUT", inSpace+"/roles/x", mild, 200, as...)
	c.must("PUT", inSpace+"/roles/x", more, 403, as...)
	refused := c.must("PATCH", inSpace+"/roles/x", `{"rules":[{"apiGroups":[""],"resources":["secrets"],"verbs":["get"]}]}`, 403, "Test-User", "bob", "Content-Type", "application/merge-patch+json").status(t)
	if want := `roles.rbac.authorization.k8s.io "x" is forbidden: user "bob" (groups=["system:authenticated"]) is attempting to grant RBAC permissions not currently held:
{APIGroups:[""], Resources:["secrets"], Verbs:["get"]}`; refused.Message != want || refused.Reason != metav1.StatusReasonForbidden {
		t.Error(refused.Message)
	}
	c.must("PATCH", inSpace+"/roles/x?fieldManager=m&force=true", more, 403, "Test-User", "bob", "Content-Type", "application/apply-patch+yaml")
	c.must("PATCH", inSpace+"/roles/new?fieldManager=m", strings.Replace(more, `"x"`, `"new"`, 1), 403, "Test-User", "bob", "Content-Type", "application/apply-patch+yaml")
	c.must("POST", rbacPath+"/clusterroles", `{"metadata":{"name":"all"},"rules":[{"apiGroups":["*"],"resources":["*"],"verbs":["*"]}]}`, 201)
	toAll := `{"metadata":{"name":"all"},"roleRef":{"kind":"ClusterRole","name":"all"},"subjects":[{"kind":"User","name":"bob"}]}`
	c.must("POST", inSpace+"/rolebindings", toAll, 403, as...)
	c.must("POST", inSpace+"/rolebindings", strings.ReplaceAll(toAll, `"all"`, `"gone"`), 404, as...)
	c.must("POST", inSpace+"/rolebindings", strings.NewReplacer(`"ClusterRole"`, `"Role"`, `"all"`, `"x"`).Replace(toAll), 201, as...)
	c.must("POST", inSpace+"/rolebindings?dryRun=All", strings.Replace(toAll, `"all"`, `"dry"`, 1), 403, as...)
}

func TestReviewsOverTheWire(t *testing.T) {
	c := guarded(t)
	const own = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
	question := `{"spec":{"resourceAttributes":{"verb":"get","resource":"pods","namespace":"default"}}}`
	c.must("POST", own, question, 403, "Test-User", "bob")
	c.must("POST", rbacPath+"/clusterroles", `{"metadata":{"name":"basic"},"rules":[{"apiGroups":["authorization.k8s.io"],"resources":["selfsubjectaccessreviews"],"verbs":["create"]}]}`, 201)
	c.must("POST", rbacPath+"/clusterrolebindings", `{"metadata":{"name":"basic"},"roleRef":{"kind":"ClusterRole","name":"basic"},"subjects":[{"kind":"Group","name":"system:authenticated"}]}`, 201)
	var r authorizationv1.SelfSubjectAccessReview
	c.must("POST", own, question, 201, "Test-User", "bob").decode(t, &r)
	if r.Status.Allowed || r.Kind != "SelfSubjectAccessReview" || r.APIVersion != "authorization.k8s.io/v1" {
		t.Errorf("%+v", r)
	}
	c.must("POST", own, question, 201).decode(t, &r)
	if !r.Status.Allowed {
		t.Errorf("%+v", r.Status)
	}
	c.must("POST", own, `{"spec":{}}`, 422)
	c.must("GET", own, "", 405)
	c.must("DELETE", own+"/x", "", 405)
	const local = "/apis/authorization.k8s.io/v1/namespaces/default/localsubjectaccessreviews"
	var l authorizationv1.LocalSubjectAccessReview
	c.must("POST", local, strings.Replace(question, `"spec":{`, `"spec":{"user":"bob",`, 1), 201).decode(t, &l)
	if l.Status.Allowed || l.Namespace != "default" {
		t.Errorf("%+v", l)
	}
	c.must("POST", local, strings.Replace(strings.Replace(question, `"spec":{`, `"spec":{"user":"bob",`, 1), "default", "other", 1), 422)
	c.must("POST", local, question, 403, "Test-User", "bob")
}

func TestRoleTables(t *testing.T) {
	c := guarded(t)
	c.must("POST", inSpace+"/rolebindings", `{"metadata":{"name":"r"},"roleRef":{"kind":"ClusterRole","name":"view"},"subjects":[{"kind":"User","name":"bob"}]}`, 201)
	var table metav1.Table
	c.must("GET", inSpace+"/rolebindings", "", 200, "Accept", asTable).decode(t, &table)
	if len(table.Rows) != 1 || table.Rows[0].Cells[1] != "ClusterRole/view" || table.Rows[0].Cells[3] != "bob" {
		t.Errorf("%+v", table)
	}
	var list rbacv1.RoleBindingList
	c.must("GET", rbacPath+"/rolebindings", "", 200).decode(t, &list)
	if len(list.Items) != 1 || list.Items[0].Subjects[0].APIGroup != rbacv1.GroupName {
		t.Errorf("%+v", list)
	}
}

// The node authorizer lets a node get an object that does not exist. Here the object appears right after that decision.
func TestANodeCannotReadAnObjectThatAppearsDuringItsRequest(t *testing.T) {
	c := newCluster(t, func(cfg *api.Config) { cfg.Auth = inNodesGroup{} })
	foreign := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "foreign", UID: "u"}}
	kind := c.cfg.Kinds.Of(foreign)
	raw, err := kind.Encode(foreign)
	if err != nil {
		t.Fatal(err)
	}
	c.authz.forbid = func(auth.Attributes) bool {
		_, exists := c.store.View().Get(kind.Key("default", "foreign"))
		if !exists {
			c.put(kind, "default", "foreign", raw)
		}
		return exists
	}
	c.must("GET", configMaps+"/foreign", "", 403, "Test-User", "system:node:a")
}
