package streams

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

// pipeListener is a listener in memory.
type pipeListener chan net.Conn

func (p pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (p pipeListener) Close() error   { return nil }
func (p pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// The server closes an idle connection, and refuses large headers.
func TestTheStreamServerHoldsNothingForIdleClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipeListener)
		web := NewServer(t.Context(), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), slog.New(slog.DiscardHandler))
		served := make(chan error, 1)
		go func() { served <- web.Serve(listener) }()
		ask := func(header string) (net.Conn, *bufio.Reader, int) {
			client, server := net.Pipe()
			listener <- server
			go func() { _, _ = fmt.Fprintf(client, "GET / HTTP/1.1\r\nHost: x\r\nX: %s\r\n\r\n", header) }()
			in := bufio.NewReader(client)
			resp, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatal(err)
			}
			return client, in, resp.StatusCode
		}
		client, _, code := ask(strings.Repeat("x", 100<<10))
		if code != http.StatusRequestHeaderFieldsTooLarge {
			t.Errorf("a header of 100 KiB: %d", code)
		}
		client.Close()
		client, in, code := ask("x")
		if _, err := in.ReadByte(); code != http.StatusOK || !errors.Is(err, io.EOF) {
			t.Errorf("an idle connection: %d, %v", code, err)
		}
		client.Close()
		close(listener)
		if err := <-served; !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
	})
}
