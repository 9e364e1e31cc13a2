package grpc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Listen creates a unix socket, replacing any old one. Closing the listener does not remove the file.
func Listen(socket string) (net.Listener, error) {
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return withShortPath(socket, func(path string) (net.Listener, error) {
		listener, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: path})
		if err != nil {
			return nil, err
		}
		listener.SetUnlinkOnClose(false)
		return listener, nil
	})
}

func dialSocket(ctx context.Context, socket string) (net.Conn, error) {
	return withShortPath(socket, func(path string) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "unix", path) })
}

// withShortPath calls use with a path of the socket that fits into the 108 bytes of a socket's address.
func withShortPath[T any](socket string, use func(path string) (T, error)) (out T, err error) {
	if len(socket) < len(unix.RawSockaddrUnix{}.Path) {
		return use(socket)
	}
	dir, err := os.OpenFile(filepath.Dir(socket), unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return out, err
	}
	defer dir.Close()
	shortPath := fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(socket))
	out, err = use(shortPath)
	if err != nil {
		err = fmt.Errorf("%s: %w", socket, err)
	}
	return out, err
}
