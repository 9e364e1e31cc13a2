package grpc_test

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/grpc/grpctest"
)

type text struct {
	Text string `proto:"1"`
}

var methods = grpc.Methods{
	"/t.T/Echo": grpc.Unary(func(_ context.Context, in *text) (*text, error) { return in, nil }),
	"/t.T/Fail": grpc.Unary(func(_ context.Context, in *text) (*text, error) {
		return nil, grpc.Errorf(grpc.NotFound, "%s", in.Text)
	}),
	"/t.T/Hang": grpc.Unary(func(ctx context.Context, _ *text) (*text, error) {
		<-ctx.Done()
		select {}
	}),
	"/t.T/Words": grpc.Streaming(func(_ context.Context, in *text, send func(text) error) error {
		for word := range strings.FieldsSeq(in.Text) {
			if err := send(text{word}); err != nil {
				return err
			}
		}
		return nil
	}),
}

func TestCalls(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 30))
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	socket := filepath.Join(dir, "t.sock")
	c := grpc.Dial(socket)
	defer c.Close()
	call := func(method, in string) (string, grpc.Error) {
		var out text
		err := c.Call(t.Context(), "/t.T/"+method, text{in}, &out)
		return out.Text, grpc.StatusOf(err)
	}
	if _, status := call("Echo", ""); status.Code != grpc.Unavailable || status.Answered || !strings.Contains(status.Message, socket) {
		t.Errorf("without a server: %+v", status)
	}
	grpctest.Serve(t, socket, methods)
	large := strings.Repeat("x", 5<<20)
	if got, status := call("Echo", large); got != large || status.Code != grpc.OK {
		t.Errorf("echo: %d bytes, %+v", len(got), status)
	}
	if _, status := call("Fail", "100 %\nof ä"); status != (grpc.Error{Code: grpc.NotFound, Message: "100 %\nof ä", Answered: true}) {
		t.Errorf("a failure: %+v", status)
	}
	for _, c := range []struct {
		method, in string
		want       grpc.Code
	}{
		{"Other", "", grpc.Unimplemented}, {"Words", "", grpc.Internal}, {"Words", "two answers", grpc.Internal},
		{"Echo", strings.Repeat(large, 4), grpc.ResourceExhausted},
	} {
		if _, status := call(c.method, c.in); status.Code != c.want {
			t.Errorf("%s: %+v, want %s", c.method, status, c.want)
		}
	}
	var words []string
	err := grpc.Stream(t.Context(), c, "/t.T/Words", text{"a b c"}, func(w *text) { words = append(words, w.Text) })
	if err != nil || !slices.Equal(words, []string{"a", "b", "c"}) {
		t.Errorf("a stream: %q, %v", words, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if status := grpc.StatusOf(c.Call(ctx, "/t.T/Hang", text{}, new(text))); status.Code != grpc.DeadlineExceeded || status.Answered {
		t.Errorf("a server that hangs: %+v", status)
	}
}

func TestGarbageIsAnError(t *testing.T) {
	for name, body := range map[string]string{
		"text": "hello, world", "a short head": "\x00\x00", "a short body": "\x00\x00\x00\x00\x09ab",
		"a huge length": "\x00\xff\xff\xff\xff", "no protobuf": "\x00\x00\x00\x00\x02\x0a\x05",
	} {
		socket := filepath.Join(t.TempDir(), "t.sock")
		listener, err := grpc.Listen(socket)
		if err != nil {
			t.Fatal(err)
		}
		c := grpc.Dial(socket)
		server := &http.Server{Protocols: c.Transport.Protocols, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set("Grpc-Status", "0")
			_, _ = io.WriteString(w, body)
		})}
		go server.Serve(listener)
		if status := grpc.StatusOf(c.Call(t.Context(), "/t.T/Echo", text{}, new(text))); status.Code == grpc.OK || status.Answered {
			t.Errorf("%s: %+v", name, status)
		}
		server.Close()
	}
}
