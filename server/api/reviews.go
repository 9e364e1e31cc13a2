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
	// Object is the object whose subresource was posted to, or nil if the review is a kind of its own. It is shared and
	// must not be changed.
	Object fsm.Value
	// View is at least as new as the request if there is an Object. Otherwise it is this server's current view.
	View fsm.View
	// Body is the posted object. The answer goes into its status.
	Body runtime.Object
}

// Answer writes the result of a review into its Body. An error with a Status rejects the review.
type Answer func(ctx context.Context, review Review) error

// reviews serves the ReviewOnly kinds and subresources. A review stores nothing, so any server answers it.
type reviews struct {
	cfg      *Config
	store    *storage.Store
	admitter admitter
	// readBody reads the body of a request, with the same limits as for a write.
	readBody func(w http.ResponseWriter, r *request, forwarded bool) (body []byte, release func(), err error)
	out      *responder
	timeout  requestTimeout
}

func (rv *reviews) serve(w http.ResponseWriter, r *request) {
	if _, err := negotiateAnswer(r.http.Header.Get("Accept")); err != nil {
		rv.out.fail(w, r.http, err)
		return
	}
	body, release, err := rv.readBody(w, r, false)
	if err != nil {
		rv.out.fail(w, r.http, err)
		return
	}
	defer release()
	r.body = body
	ctx, cancel := context.WithTimeout(r.http.Context(), rv.timeout.of(r.query))
	defer cancel()
	res, err := rv.answer(ctx, r)
	// Pass on the audit annotations whatever the result. After an error, report also sends the warnings, because fail does
	// not.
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
	review := Review{User: r.user, Namespace: r.info.Namespace, Body: r.newBody()}
	if err := r.decodeBody(review.Body, gvk); err != nil {
		return response{}, err
	}
	if r.sub != nil {
		if err := rv.loadAndAdmit(ctx, r, &review, dry); err != nil {
			return response{}, err
		}
	} else {
		review.View = rv.store.View()
	}
	if err := answer(ctx, review); err != nil {
		return response{}, err
	}
	review.Body.GetObjectKind().SetGroupVersionKind(gvk)
	return response{code: http.StatusCreated, value: review.Body}, nil
}

// loadAndAdmit finds the object whose subresource the client posted to, and runs admission.
func (rv *reviews) loadAndAdmit(ctx context.Context, r *request, review *Review, dry bool) error {
	if _, err := rv.admitter.admitBody(ctx, r, admission.Create, review.Body, dry); err != nil {
		return err
	}
	o, err := rv.store.Get(ctx, r.key(), "")
	switch {
	case errors.Is(err, fsm.ErrNotFound):
		return apierrors.NewNotFound(r.resource(), r.info.Name)
	case err != nil:
		return err
	}
	review.Object = o.Value
	review.View = rv.store.View()
	body, ok := review.Body.(fsm.Value)
	if !ok {
		return nil
	}
	a := r.attributes(admission.Create, o.Key, review.View, dry)
	a.Object = body
	defer a.Decide(admission.Abandoned)
	return admission.Run(ctx, rv.admitter.chain.Subresource, a)
}

// isReview reports whether the request posts to a ReviewOnly kind or subresource.
func (r *request) isReview() bool {
	if r.info.Verb != "create" {
		return false
	}
	if r.sub != nil {
		return r.sub.ReviewOnly
	}
	return r.kind.ReviewOnly
}
