package scrapeauth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
)

// fakeAPI lets the token "good" get the metrics of n1. It never answers for tokens that begin with "slow".
type fakeAPI struct{ err error }

func (f *fakeAPI) Create(ctx context.Context, _ schema.GroupVersionResource, obj client.Object) error {
	switch r := obj.(type) {
	case *authenticationv1.TokenReview:
		if strings.HasPrefix(r.Spec.Token, "slow") {
			<-ctx.Done()
			return ctx.Err()
		}
		r.Status.Authenticated = r.Spec.Token == "good"
	case *authorizationv1.SubjectAccessReview:
		r.Status.Allowed = r.Spec.ResourceAttributes.Subresource == "metrics" && r.Spec.ResourceAttributes.Name == "n1"
	}
	return f.err
}

func allowed(err error) bool { return err == nil }

func expect(t *testing.T, a *Authorizer, token, subresource string, want func(error) bool) {
	t.Helper()
	if err := a.Authorize(t.Context(), token, subresource); !want(err) {
		t.Errorf("%s for %s: %v", token, subresource, err)
	}
}

func TestCaches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &fakeAPI{}
		a := New(api, "n1", slog.New(slog.DiscardHandler))
		expect(t, a, "good", "metrics", allowed)
		for i := range 2 * cacheSize {
			expect(t, a, fmt.Sprint(i), "metrics", apierrors.IsUnauthorized)
		}
		if n := a.denied.Len(); n != cacheSize {
			t.Errorf("%d refusals are cached", n)
		}
		expect(t, a, "good", "stats", apierrors.IsForbidden)
		api.err = errors.New("down")
		expect(t, a, "good", "metrics", allowed)
		expect(t, a, "good", "stats", apierrors.IsForbidden)
		<-time.After(allowedFor)
		expect(t, a, "good", "metrics", apierrors.IsServiceUnavailable)
		api.err = nil
		expect(t, a, "good", "metrics", allowed)
	})
}

func TestUnknownTokensDoNotDelayAScraper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(&fakeAPI{}, "n1", slog.New(slog.DiscardHandler))
		expect(t, a, "good", "metrics", allowed)
		<-time.After(allowedFor)
		var wg sync.WaitGroup
		for i := range maxUnknown {
			wg.Go(func() { expect(t, a, fmt.Sprint("slow", i), "metrics", apierrors.IsServiceUnavailable) })
		}
		synctest.Wait()
		expect(t, a, "another", "metrics", apierrors.IsTooManyRequests)
		expect(t, a, "good", "metrics", allowed)
		wg.Wait()
		expect(t, a, "another", "metrics", apierrors.IsUnauthorized)
	})
}
