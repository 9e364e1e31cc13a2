package shutdown

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// doneReply is what a client reads once all pods have terminated.
const doneReply = "over"

// socket is in a directory that only root may enter. A connection alone starts the shutdown; it carries no request.
func socket(runDir string) string { return filepath.Join(runDir, "shutdown", "socket") }

// Serve terminates the pods when a client calls Ask, until ctx ends.
func (m *Manager) Serve(ctx context.Context, runDir string) error {
	path := socket(runDir)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // left by an agent that was killed
		return err
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		return fmt.Errorf("%w; if the error is \"invalid argument\", choose a shorter --run-dir", err)
	}
	defer listener.Close()
	stop := context.AfterFunc(ctx, func() { _ = listener.Close() }) // makes Accept return
	defer stop()
	var callers sync.WaitGroup
	defer callers.Wait()
	for {
		conn, err := listener.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		callers.Go(func() {
			defer conn.Close()
			select {
			case <-m.Begin():
				_, _ = io.WriteString(conn, doneReply) // fails only if the client has stopped waiting
			case <-ctx.Done():
			}
		})
	}
}

// Ask tells the agent with this run directory to terminate its pods, and waits until it has done so.
func Ask(ctx context.Context, runDir string) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", socket(runDir))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ECONNREFUSED) {
		return fmt.Errorf("no agent is running with the run directory %s; start the agent, or pass its directory with --run-dir", runDir)
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	answer, err := io.ReadAll(io.LimitReader(conn, 64))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil || !strings.Contains(string(answer), doneReply) {
		return errors.Join(errors.New("the agent exited before all pods had terminated"), err)
	}
	return nil
}
