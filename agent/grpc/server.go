package grpc

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
)

// Methods are the handlers of a server, by /package.Service/Method.
type Methods map[string]Handler

// Handler serves one call. Unary and Streaming create handlers.
type Handler func(ctx context.Context, request io.Reader, send func(answer any) error) error

// Unary returns the handler of a method with one answer.
func Unary[Request, Answer any](serve func(context.Context, *Request) (Answer, error)) Handler {
	return Streaming(func(ctx context.Context, request *Request, send func(Answer) error) error {
		answer, err := serve(ctx, request)
		if err != nil {
			return err
		}
		return send(answer)
	})
}

// Streaming returns the handler of a method with a stream of answers.
func Streaming[Request, Answer any](serve func(ctx context.Context, request *Request, send func(Answer) error) error) Handler {
	return func(ctx context.Context, body io.Reader, send func(any) error) error {
		var request Request
		if err := readFrame(body, maxMessage, &request); err == io.EOF {
			return Errorf(Internal, "the client sent no request")
		} else if err != nil {
			return err
		}
		return serve(ctx, &request, func(answer Answer) error { return send(answer) })
	}
}

// Serve answers calls until ctx ends, and then closes the listener and all connections. The handlers' contexts end with ctx.
func Serve(ctx context.Context, listener net.Listener, methods Methods) error {
	server := &http.Server{Handler: methods, Protocols: cleartextHTTP2(), ErrorLog: log.New(io.Discard, "", 0),
		BaseContext: func(net.Listener) context.Context { return ctx }}
	defer server.Close()
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	// Serve always returns an error, which is a failure only if ctx did not cause it. Errors from Close leave nothing to do.
	err := server.Serve(listener)
	if ctx.Err() == nil {
		return err
	}
	return nil
}

func (m Methods) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", contentType)
	flush := http.NewResponseController(w).Flush
	_ = flush() // the status then goes into trailers; a failure shows at the next write
	handle, ok := m[r.URL.Path]
	if !ok {
		writeStatus(w, Errorf(Unimplemented, "unknown method %s", r.URL.Path))
		return
	}
	send := func(answer any) error {
		data, err := frame(answer)
		if err != nil {
			return err
		}
		if _, err := w.Write(data); err != nil {
			return err
		}
		return flush()
	}
	// The handler's error, or OK for nil, goes to the client as the call's status.
	err := handle(r.Context(), r.Body, send)
	writeStatus(w, err)
}
