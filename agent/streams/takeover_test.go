package streams

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// spdystream keeps a goroutine for a second if its Close fails.
func TestTheProtocolClosesAfterTheContextWithoutAnError(t *testing.T) {
	closed := make(chan error, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		conn, _, err := (&takeover{ResponseWriter: w, ctx: ctx, ended: cancel}).Hijack()
		if err == nil {
			cancel()
			_, _ = io.Copy(io.Discard, conn)
			err = conn.Close()
		}
		closed <- err
	}))
	defer server.Close()
	if response, err := server.Client().Get(server.URL); err == nil {
		response.Body.Close()
		t.Errorf("the client got %s from a closed connection", response.Status)
	}
	if err := <-closed; err != nil {
		t.Error(err)
	}
}
