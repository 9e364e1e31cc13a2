package kinds

import (
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
)

// The review kinds ask what a user is allowed to do, or who the caller is.

func subjectAccessReview() *Kind {
	return review(authorizationv1.SchemeGroupVersion, "SubjectAccessReview", "subjectaccessreview",
		func() fsm.Value { return &authorizationv1.SubjectAccessReview{} })
}

func localSubjectAccessReview() *Kind {
	k := review(authorizationv1.SchemeGroupVersion, "LocalSubjectAccessReview", "localsubjectaccessreview",
		func() fsm.Value { return &authorizationv1.LocalSubjectAccessReview{} })
	k.Namespaced = true
	return k
}

func selfSubjectAccessReview() *Kind {
	return review(authorizationv1.SchemeGroupVersion, "SelfSubjectAccessReview", "selfsubjectaccessreview",
		func() fsm.Value { return &authorizationv1.SelfSubjectAccessReview{} })
}

func selfSubjectRulesReview() *Kind {
	return review(authorizationv1.SchemeGroupVersion, "SelfSubjectRulesReview", "selfsubjectrulesreview",
		func() fsm.Value { return &authorizationv1.SelfSubjectRulesReview{} })
}

func selfSubjectReview() *Kind {
	return review(authenticationv1.SchemeGroupVersion, "SelfSubjectReview", "selfsubjectreview",
		func() fsm.Value { return &authenticationv1.SelfSubjectReview{} })
}

func review(gv schema.GroupVersion, kind, singular string, newReview func() fsm.Value) *Kind {
	return &Kind{GVK: gv.WithKind(kind), Resource: singular + "s", Singular: singular, ReviewOnly: true, New: newReview}
}
