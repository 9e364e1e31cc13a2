package kinds

import (
	"strings"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// BySubject indexes bindings by their subjects. The value is SubjectInNamespace for a RoleBinding, and SubjectKey for a
// ClusterRoleBinding.
const BySubject = "subject"

// serviceAccountUser begins the user names of service accounts; the namespace, a colon and the name follow.
const serviceAccountUser = "system:serviceaccount:"

// SubjectKey returns the index key of the user or group that a subject refers to. A service account counts as a user, and
// its namespace defaults to that of the binding. The key is empty if the subject cannot match anyone.
func SubjectKey(s rbacv1.Subject, namespace string) string {
	switch s.Kind {
	case rbacv1.UserKind:
		return UserKey(s.Name)
	case rbacv1.GroupKind:
		return GroupKey(s.Name)
	case rbacv1.ServiceAccountKind:
		if s.Namespace != "" {
			namespace = s.Namespace
		}
		if namespace != "" {
			return UserKey(serviceAccountUser + namespace + ":" + s.Name)
		}
	}
	return ""
}

// UserKey returns the SubjectKey of a user.
func UserKey(name string) string { return "user:" + name }

// GroupKey returns the SubjectKey of a group.
func GroupKey(name string) string { return "group:" + name }

// SubjectInNamespace returns the BySubject value of the RoleBindings in a namespace that have the subject with this
// SubjectKey.
func SubjectInNamespace(namespace, key string) string { return namespace + "/" + key }

func roleBinding() *Kind {
	return bindingKind(Kind{
		GVK:      rbacv1.SchemeGroupVersion.WithKind("RoleBinding"),
		Resource: "rolebindings", Singular: "rolebinding",
		CreateOnUpdate: true,
		Namespaced:     true,
		New:            func() fsm.Value { return &rbacv1.RoleBinding{} },
		NewList:        func() runtime.Object { return &rbacv1.RoleBindingList{} },
		Indexes: map[string]fsm.IndexFunc{BySubject: func(obj fsm.Value) []string {
			keys := subjectKeys(obj.(*rbacv1.RoleBinding).Subjects, obj.GetNamespace())
			for i, key := range keys {
				keys[i] = SubjectInNamespace(obj.GetNamespace(), key)
			}
			return keys
		}},
	}, rbacv1.RoleBinding{}.SwaggerDoc(), "roleBinding", func(obj fsm.Value) (*rbacv1.RoleRef, []rbacv1.Subject) {
		b := obj.(*rbacv1.RoleBinding)
		return &b.RoleRef, b.Subjects
	})
}

func clusterRoleBinding() *Kind {
	return bindingKind(Kind{
		GVK:      rbacv1.SchemeGroupVersion.WithKind("ClusterRoleBinding"),
		Resource: "clusterrolebindings", Singular: "clusterrolebinding",
		CreateOnUpdate: true,
		New:            func() fsm.Value { return &rbacv1.ClusterRoleBinding{} },
		NewList:        func() runtime.Object { return &rbacv1.ClusterRoleBindingList{} },
		Indexes: map[string]fsm.IndexFunc{BySubject: func(obj fsm.Value) []string {
			return subjectKeys(obj.(*rbacv1.ClusterRoleBinding).Subjects, "")
		}},
	}, rbacv1.ClusterRoleBinding{}.SwaggerDoc(), "clusterRoleBinding", func(obj fsm.Value) (*rbacv1.RoleRef, []rbacv1.Subject) {
		b := obj.(*rbacv1.ClusterRoleBinding)
		return &b.RoleRef, b.Subjects
	})
}

// bindingKind fills in the fields that RoleBinding and ClusterRoleBinding have in common. word is the kind's name in the
// column descriptions.
func bindingKind(k Kind, doc map[string]string, word string, parts func(fsm.Value) (*rbacv1.RoleRef, []rbacv1.Subject)) *Kind {
	roles := []string{"ClusterRole"}
	if k.Namespaced {
		roles = []string{"Role", "ClusterRole"}
	}
	k.ValidateName = pathSegment
	k.Default = func(obj fsm.Value) {
		ref, subjects := parts(obj)
		setDefault(&ref.APIGroup, rbacv1.GroupName)
		for i := range subjects {
			if s := &subjects[i]; s.Kind == rbacv1.UserKind || s.Kind == rbacv1.GroupKind {
				setDefault(&s.APIGroup, rbacv1.GroupName)
			}
		}
	}
	k.Validate = func(obj fsm.Value) field.ErrorList {
		ref, subjects := parts(obj)
		errs := validateRoleRef(ref, roles)
		for i := range subjects {
			errs = append(errs, validateSubject(&subjects[i], k.Namespaced, field.NewPath("subjects").Index(i))...)
		}
		return errs
	}
	k.ValidateUpdate = func(obj, old fsm.Value) field.ErrorList {
		ref, _ := parts(obj)
		before, _ := parts(old)
		return apivalidation.ValidateImmutableField(*ref, *before, field.NewPath("roleRef"))
	}
	k.Columns = []metav1.TableColumnDefinition{
		column("Role", "string", doc["roleRef"]), ageColumn(),
		wide("Users", "string", "Users in the "+word), wide("Groups", "string", "Groups in the "+word),
		wide("ServiceAccounts", "string", "ServiceAccounts in the "+word),
	}
	k.Row = func(obj fsm.Value, now time.Time) []any {
		ref, subjects := parts(obj)
		return append([]any{ref.Kind + "/" + ref.Name, age(obj, now)}, subjectRow(subjects)...)
	}
	return &k
}

func subjectKeys(subjects []rbacv1.Subject, namespace string) []string {
	var keys []string
	for _, s := range subjects {
		if key := SubjectKey(s, namespace); key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

func validateRoleRef(ref *rbacv1.RoleRef, kinds []string) field.ErrorList {
	path := field.NewPath("roleRef")
	errs := oneOf(path.Child("apiGroup"), ref.APIGroup, rbacv1.GroupName)
	errs = append(errs, oneOf(path.Child("kind"), ref.Kind, kinds...)...)
	if ref.Name == "" {
		return append(errs, field.Required(path.Child("name"), ""))
	}
	return append(errs, invalid(path.Child("name"), ref.Name, pathSegment(ref.Name, false))...)
}

func validateSubject(s *rbacv1.Subject, namespaced bool, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if s.Name == "" {
		errs = append(errs, field.Required(path.Child("name"), ""))
	}
	switch s.Kind {
	case rbacv1.ServiceAccountKind:
		if s.Name != "" {
			errs = append(errs, invalid(path.Child("name"), s.Name, apivalidation.ValidateServiceAccountName(s.Name, false))...)
		}
		errs = append(errs, oneOf(path.Child("apiGroup"), s.APIGroup, "")...)
		if !namespaced && s.Namespace == "" {
			errs = append(errs, field.Required(path.Child("namespace"), ""))
		}
	case rbacv1.UserKind, rbacv1.GroupKind:
		errs = append(errs, oneOf(path.Child("apiGroup"), s.APIGroup, rbacv1.GroupName)...)
	default:
		errs = append(errs, field.NotSupported(path.Child("kind"), s.Kind,
			[]string{rbacv1.ServiceAccountKind, rbacv1.UserKind, rbacv1.GroupKind}))
	}
	return errs
}

// subjectRow returns the table cells that list the users, groups and service accounts among the subjects.
func subjectRow(subjects []rbacv1.Subject) []any {
	var users, groups, accounts []string
	for _, s := range subjects {
		switch s.Kind {
		case rbacv1.UserKind:
			users = append(users, s.Name)
		case rbacv1.GroupKind:
			groups = append(groups, s.Name)
		case rbacv1.ServiceAccountKind:
			accounts = append(accounts, s.Namespace+"/"+s.Name)
		}
	}
	return []any{strings.Join(users, ", "), strings.Join(groups, ", "), strings.Join(accounts, ", ")}
}
