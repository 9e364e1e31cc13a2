package socket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
)

const scheme = "unix://"

// Serve replaces the socket of an earlier process, and serves until ctx ends. Then it removes the socket.
func Serve(ctx context.Context, server *grpc.Server, address string) error {
	path := strings.TrimPrefix(address, scheme)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		return err
	}
	defer listener.Close()
	defer context.AfterFunc(ctx, server.Stop)()
	return server.Serve(listener)
}

// Dial returns a connection that reconnects quickly.
func Dial(address string) (*grpc.ClientConn, error) {
	return grpc.NewClient(scheme+strings.TrimPrefix(address, scheme), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, MaxDelay: time.Second},
			MinConnectTimeout: 20 * time.Second,
		}))
}

// AwaitDriver waits until a CSI driver answers on the connection, and returns the driver's name.
func AwaitDriver(ctx context.Context, conn *grpc.ClientConn) (string, error) {
	info, err := csi.NewIdentityClient(conn).GetPluginInfo(ctx, &csi.GetPluginInfoRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return "", fmt.Errorf("asking the driver for its name: %w", err)
	}
	return info.GetName(), nil
}
