package api

import (
	"context"
	"errors"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/auth"
)

// Review is a posted review or token request. It is answered and not stored.
type Review struct {
	User      auth.User
	Namespace string
	// Object is the object whose subresource was posted to, as it is now; nil for a kind of its own. It is shared and
	// must not be changed.
	Object fsm.Value
	// View is at least as new as the request if there is an Object. Otherwise it is this server's current view.
	View fsm.View
	// Body is the posted object. The answer goes into its status.
	Body runtime.Object
}

// Answer writes the result of a review into its Body. An error with a Status refuses the review.
type Answer func(ctx context.Context, q Review) error

// reviews serves the ReviewOnly kinds and subresources. A review stores nothing, so any server answers it.
type reviews struct {
	cfg      *Config
	store    *storage.Store
	admitter admitter
	// take reads the body of a request within the bounds of writes.
	take    func(w http.ResponseWriter, r *request, forwarded bool) (body []byte, release func(), err error)
	out     *responder
	timeout requestTimeout
}

func (rv *reviews) serve(w http.ResponseWriter, r *request) {
	if _, err := negotiateAnswer(r.http.Header.Get("Accept")); err != nil {
		rv.out.fail(w, r.http, err)
		return
	}
	body, release, err := rv.take(w, r, false)
	if err != nil {
		rv.out.fail(w, r.http, err)
		return
	}
	defer release()
	r.body = body
	ctx, cancel := context.WithTimeout(r.http.Context(), rv.timeout.of(r.query))
	defer cancel()
	res, err := rv.answer(ctx, r)
	r.caller.report(err != nil)
	if err != nil {
		rv.out.fail(w, r.http, err)
		return
	}
	rv.out.send(w, r, res)
}

func (rv *reviews) answer(ctx context.Context, r *request) (response, error) {
	gvk := r.bodyGVK()
	answer := rv.cfg.Answers[gvk]
	if answer == nil {
		return response{}, errNoRoute()
	}
	dry, err := dryRun(r.query["dryRun"])
	if err != nil {
		return response{}, err
	}
	q := Review{User: r.user, Namespace: r.info.Namespace, Body: r.newBody()}
	if err := r.decodeBody(q.Body, gvk); err != nil {
		return response{}, err
	}
	if r.sub != nil {
		err = rv.about(ctx, r, &q, dry)
	} else {
		q.View = rv.store.View()
	}
	if err == nil {
		err = answer(ctx, q)
	}
	if err != nil {
		return response{}, err
	}
	q.Body.GetObjectKind().SetGroupVersionKind(gvk)
	return response{code: http.StatusCreated, value: q.Body}, nil
}

// about finds the object whose subresource the client posted to, and runs admission.
func (rv *reviews) about(ctx context.Context, r *request, q *Review, dry bool) error {
	if _, err := rv.admitter.admitBody(ctx, r, admission.Create, q.Body, dry); err != nil {
		return err
	}
	o, err := rv.store.Get(ctx, r.key(), "")
	switch {
	case errors.Is(err, fsm.ErrNotFound):
		return apierrors.NewNotFound(r.resource(), r.info.Name)
	case err != nil:
		return err
	}
	q.Object, q.View = o.Value, rv.store.View()
	body, ok := q.Body.(fsm.Value)
	if !ok {
		return nil
	}
	a := r.attributes(admission.Create, o.Key, q.View, dry)
	a.Object = body
	defer a.Decide(admission.Abandoned)
	return admission.Run(ctx, rv.admitter.chain.Subresource, a)
}

// isReview reports whether the request posts to a ReviewOnly kind or subresource.
func (r *request) isReview() bool {
	return r.info.Verb == "create" && (r.sub != nil && r.sub.ReviewOnly || r.sub == nil && r.kind.ReviewOnly)
}
