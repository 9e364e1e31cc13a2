package relay_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/transport/relay"
)

func TestARejectionEndsWhileTheUploadIsUnfinished(t *testing.T) {
	target := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = r.Body.Read(make([]byte, 1))
		http.Error(w, "no room", http.StatusConflict)
	}))
	target.EnableHTTP2 = true
	target.StartTLS()
	defer target.Close()
	base, err := url.Parse(target.URL + "/upload")
	testkit.Must(t, err)
	to := relay.Target{URL: base, Transport: target.Client().Transport}
	fail := func(w http.ResponseWriter, _ *http.Request, err error) {
		http.Error(w, err.Error(), http.StatusBadGateway)
	}

	for name, handler := range map[string]http.HandlerFunc{
		"Proxy": func(w http.ResponseWriter, r *http.Request) { relay.Proxy(w, r, to, nil, fail) },
		"Front": func(w http.ResponseWriter, r *http.Request) { relay.Front(w, r, to, func(http.Header) {}, fail) },
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewUnstartedServer(handler)
			server.EnableHTTP2 = true
			server.Config.IdleTimeout = time.Minute
			httpserver.ConfigureServer(t.Context(), server.Config, slog.New(slog.DiscardHandler))
			server.StartTLS()
			defer server.Close()

			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			upload, source := io.Pipe()
			defer source.Close()
			go func() { _, _ = source.Write([]byte("x")) }()
			request, err := http.NewRequestWithContext(ctx, http.MethodPut, server.URL+"/upload", upload)
			testkit.Must(t, err)
			response, err := server.Client().Do(request)
			testkit.Must(t, err)
			defer response.Body.Close()
			text, err := io.ReadAll(response.Body)
			if err != nil || response.StatusCode != http.StatusConflict || string(text) != "no room\n" {
				t.Errorf("got %s, %q, %v", response.Status, text, err)
			}
		})
	}
}
