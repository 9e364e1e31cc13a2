package api_test

import (
	"context"
	"errors"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/api"
)

// answering lets a cluster answer questions in a recognisable way.
func answering(c *api.Config) {
	v1 := authenticationv1.SchemeGroupVersion
	c.Answers = map[schema.GroupVersionKind]api.Answer{
		v1.WithKind("TokenRequest"): func(_ context.Context, q api.Review) error {
			if _, ok := q.View.Get(fsm.Key{Resource: "namespaces", Name: q.Namespace}); !ok {
				return errors.New("an old view")
			}
			q.Body.(*authenticationv1.TokenRequest).Status.Token = "of " + q.Object.(*corev1.ServiceAccount).Name
			return nil
		},
		v1.WithKind("TokenReview"): func(_ context.Context, q api.Review) error {
			q.Body.(*authenticationv1.TokenReview).Status.User.Username = "asked by " + q.User.Name
			return nil
		},
	}
}

func TestQuestionsAreAnsweredAndNotStored(t *testing.T) {
	c := newCluster(t, answering)
	c.must("POST", "/api/v1/namespaces/default/serviceaccounts", `{"metadata":{"name":"robot"}}`, 201)
	before := c.store.View().Index()
	var request authenticationv1.TokenRequest
	const token = "/api/v1/namespaces/default/serviceaccounts/robot/token"
	c.must("POST", token, `{"spec":{"audiences":["a"]}}`, 201).decode(t, &request)
	if request.Kind != "TokenRequest" || request.Status.Token != "of robot" || request.Spec.Audiences[0] != "a" {
		t.Errorf("%+v", request)
	}
	var review authenticationv1.TokenReview
	const reviews = "/apis/authentication.k8s.io/v1/tokenreviews"
	c.must("POST", reviews, `{"spec":{"token":"x"}}`, 201).decode(t, &review)
	if review.Kind != "TokenReview" || review.Status.User.Username != "asked by admin" {
		t.Errorf("%+v", review)
	}
	if after := c.store.View().Index(); after != before {
		t.Error("a question was written to the log")
	}
	c.must("POST", "/api/v1/namespaces/default/serviceaccounts/nobody/token", `{}`, 404)
	c.must("POST", token, `{"kind":"Pod"}`, 400)
	c.must("POST", token+"?fieldValidation=Strict", `{"spec":{"audience":"a"}}`, 400)
	const table = "application/json;as=Table;v=v1;g=meta.k8s.io"
	c.must("POST", reviews, `{"spec":{"token":"x"}}`, 406, "Accept", table)
	c.must("POST", reviews, `{"spec":{"token":"x"}}`, 201, "Accept", table+",application/json").decode(t, &review)
	c.must("GET", token, "", 405)
	c.must("DELETE", token, "", 405)
	for _, method := range []string{"GET", "DELETE"} {
		c.must(method, reviews, "", 405)
		c.must(method, reviews+"/x", "", 405)
	}
	c.must("GET", reviews+"?watch=true", "", 405)
	c.must("PUT", reviews+"/x", `{}`, 405)
}

// A follower answers as well, from a state that is as new as the question.
func TestQuestionsNeedNoLeader(t *testing.T) {
	c := newCluster(t, answering)
	c.must("POST", "/api/v1/namespaces/default/serviceaccounts", `{"metadata":{"name":"robot"}}`, 201)
	asked := 0
	c.log.set(func(l *log) {
		l.self = false
		l.linearize = func(context.Context) error {
			asked++
			return nil
		}
	})
	c.must("POST", "/api/v1/namespaces/default/serviceaccounts/robot/token", `{}`, 201)
	if asked == 0 {
		t.Error("the state may have been old")
	}
}

func TestQuestionsAreAdmitted(t *testing.T) {
	c := newCluster(t, answering, func(cfg *api.Config) {
		cfg.Admission.Subresource = append(cfg.Admission.Subresource, func(_ context.Context, a *admission.Attributes) error {
			if r, ok := a.Object.(*authenticationv1.TokenRequest); ok && a.Subresource == "token" && r.Spec.Audiences[0] == "bad" {
				return apierrors.NewForbidden(a.Kind.GroupResource(), a.Name, errors.New("no"))
			}
			return nil
		})
	})
	c.must("POST", "/api/v1/namespaces/default/serviceaccounts", `{"metadata":{"name":"robot"}}`, 201)
	c.must("POST", "/api/v1/namespaces/default/serviceaccounts/robot/token", `{"spec":{"audiences":["bad"]}}`, 403)
	c.must("POST", "/api/v1/namespaces/default/serviceaccounts/robot/token", `{"spec":{"audiences":["good"]}}`, 201)
}

func TestQuestionsThatNobodyAnswers(t *testing.T) {
	c := newCluster(t)
	c.must("POST", "/apis/authentication.k8s.io/v1/tokenreviews", `{}`, 404)
}
