package uploadtest

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/testkit"
)

// sentBytes is more than any of Holt's handlers buffers before it contacts its target.
const sentBytes = 3 << 20

// CheckEarlyRejection begins an upload to path, and never finishes it. The target rejects the upload, and the handler that
// relayTo returns must pass the whole rejection on to the client.
func CheckEarlyRejection(t *testing.T, path string, relayTo func(target *httptest.Server) http.HandlerFunc) {
	t.Helper()
	target := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.CopyN(io.Discard, r.Body, sentBytes) // the rejection follows either way
		http.Error(w, "no room", http.StatusConflict)
	}))
	target.EnableHTTP2 = true
	target.StartTLS()
	defer target.Close()

	server := httptest.NewUnstartedServer(relayTo(target))
	server.EnableHTTP2 = true
	server.Config.IdleTimeout = time.Minute
	httpserver.ConfigureServer(t.Context(), server.Config, slog.New(slog.DiscardHandler))
	server.StartTLS()
	defer server.Close()

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	upload, source := io.Pipe()
	// The client only notices the timeout once its own read of the upload has returned.
	context.AfterFunc(ctx, func() { source.CloseWithError(ctx.Err()) })
	go func() { _, _ = source.Write(make([]byte, sentBytes)) }()
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, server.URL+path, upload)
	testkit.Must(t, err)
	response, err := server.Client().Do(request)
	testkit.Must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusConflict || string(text) != "no room\n" {
		t.Errorf("got %s, %q, %v", response.Status, text, err)
	}
}
