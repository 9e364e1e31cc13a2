package relay_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/holt-project/holt/internal/testkit/uploadtest"
	"github.com/holt-project/holt/server/transport/relay"
)

func TestARejectionEndsWhileTheUploadIsUnfinished(t *testing.T) {
	fail := func(w http.ResponseWriter, _ *http.Request, err error) {
		http.Error(w, err.Error(), http.StatusBadGateway)
	}
	for name, pass := range map[string]func(http.ResponseWriter, *http.Request, relay.Target){
		"Proxy": func(w http.ResponseWriter, r *http.Request, to relay.Target) { relay.Proxy(w, r, to, nil, fail) },
		"Front": func(w http.ResponseWriter, r *http.Request, to relay.Target) {
			relay.Front(w, r, to, func(http.Header) {}, fail)
		},
	} {
		t.Run(name, func(t *testing.T) {
			uploadtest.CheckEarlyRejection(t, "/upload", func(target *httptest.Server) http.HandlerFunc {
				base := &url.URL{Scheme: "https", Host: target.Listener.Addr().String(), Path: "/upload"}
				to := relay.Target{URL: base, Transport: target.Client().Transport}
				return func(w http.ResponseWriter, r *http.Request) { pass(w, r, to) }
			})
		})
	}
}
