package amend

import (
	"cmp"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
)

// binding is a RoleBinding or a ClusterRoleBinding. subjects points into the object.
type binding struct {
	fsm.Value
	role     rbacv1.RoleRef
	subjects *[]rbacv1.Subject
}

// withholdRevokedAccess lists the subjects that have lost a binding since the backup, and removes them unless the options ask
// for them. Only the cluster's own later state can show that access was revoked.
func (a *amendment) withholdRevokedAccess() {
	if !a.present.sameCluster {
		return
	}
	for key, old := range a.backup.bindings {
		var kept []rbacv1.Subject
		var revoked []string
		stillBound := a.present.subjectsOf(key, old.role)
		for _, subject := range *old.subjects {
			if stillBound[subject] || a.returnsWithNamespace(key.Namespace, subject) {
				kept = append(kept, subject)
			} else {
				revoked = append(revoked, describeSubject(key.Namespace, subject))
			}
		}
		if len(revoked) == 0 {
			continue
		}
		a.notes.RoleBindings = append(a.notes.RoleBindings,
			holtapi.RevokedBinding{Namespace: key.Namespace, Name: key.Name, Role: old.role.Kind + "/" + old.role.Name, Subjects: revoked})
		switch {
		case a.options.RoleBindings:
		case len(kept) == 0:
			delete(a.backup.all, key)
		default:
			*old.subjects = kept
		}
	}
}

// subjectsOf returns the subjects to which the binding with this key gives the role now.
func (p *present) subjectsOf(key fsm.Key, role rbacv1.RoleRef) map[rbacv1.Subject]bool {
	subjects := map[rbacv1.Subject]bool{}
	if now, exists := p.bindings[key]; exists && now.role == role && !terminating(now) {
		for _, subject := range *now.subjects {
			subjects[subject] = true
		}
	}
	return subjects
}

// returnsWithNamespace reports whether a subject stands for ServiceAccounts of the binding's own namespace, and that namespace
// has been deleted since. Its apps need such a binding, which admits nobody from outside. Any other subject may have lost its
// access before the deletion, or by means of it.
func (a *amendment) returnsWithNamespace(namespace string, subject rbacv1.Subject) bool {
	if namespace == "" || a.namespaceLivesOn(namespace) && !terminating(a.present.namespaces[namespace]) {
		return false
	}
	if subject.Kind == rbacv1.GroupKind {
		return subject.Name == "system:serviceaccounts:"+namespace
	}
	return subject.Kind == rbacv1.ServiceAccountKind && cmp.Or(subject.Namespace, namespace) == namespace
}

func describeSubject(namespace string, subject rbacv1.Subject) string {
	if subject.Kind == rbacv1.ServiceAccountKind {
		return subject.Kind + "/" + cmp.Or(subject.Namespace, namespace) + "/" + subject.Name
	}
	return subject.Kind + "/" + subject.Name
}
