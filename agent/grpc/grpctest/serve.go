package grpctest

import (
	"context"
	"sync"
	"testing"

	"github.com/holt-project/holt/agent/grpc"
)

// Serve answers calls until stop is called or the test ends. The socket's file stays, as after a crash.
func Serve(t testing.TB, socket string, methods grpc.Methods) (stop func()) {
	t.Helper()
	listener, err := grpc.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var server sync.WaitGroup
	server.Go(func() {
		if err := grpc.Serve(ctx, listener, methods); err != nil {
			t.Error(err)
		}
	})
	stop = func() {
		cancel()
		server.Wait()
	}
	t.Cleanup(stop)
	return stop
}
