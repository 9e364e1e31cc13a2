package upgrade_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/fdstore"
	"github.com/holt-project/holt/internal/upgrade"
)

// The test binary plays holt. Its last bytes are its version, which decides its fault.
const (
	machineVariable = "UPGRADE_TEST_MACHINE"
	versionSize     = 16
)

func TestMain(m *testing.M) {
	if os.Getenv(machineVariable) == "" {
		os.Exit(m.Run())
	}
	go func() {
		for range time.Tick(50 * time.Millisecond) {
			if _, err := os.Stat("power"); err != nil {
				os.Exit(1)
			}
		}
	}()
	if err := playHolt(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func playHolt(args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	self, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		return err
	}
	version := string(bytes.TrimSpace(self[len(self)-versionSize:]))
	switch {
	case version == "v0.1.0":
		return errors.New("unknown command")
	case args[1] == "describe":
		return describe(ctx, version)
	case args[1] == "watchdog":
		return upgrade.Watchdog(ctx, args[2], slog.Default())
	case version == "crashes":
		return errors.New("crashed")
	case version == "hangs":
		select {}
	}
	p, err := upgrade.New(upgrade.Config{Version: version, DataDir: "data", OptOut: args[1] == "opt-out",
		Ready: func() bool { return version != "unready" }, Log: slog.Default()})
	if err != nil {
		return err
	}
	return p.Run(ctx, func(ctx context.Context) error { return serve(ctx, p) })
}

func describe(ctx context.Context, version string) error {
	if err := upgrade.CheckPredecessor(ctx); err != nil {
		return err
	}
	feature := "sleep"
	if version == "v0.3.0" {
		feature = "pod-ranges"
	}
	_, err := fmt.Printf(`{"version": %q, "capabilities": {"features": [%q]}}`, version, feature)
	return errors.Join(err, os.WriteFile("described", nil, 0o600))
}

func serve(ctx context.Context, p *upgrade.Process) error {
	release, err := datadir.Lock("data", "test")
	if err != nil {
		return err
	}
	defer release()
	l, err := listen()
	if err != nil {
		return err
	}
	handler := p.Handler(func(d upgrade.Description) error {
		if d.Version == "distant" {
			return errors.New("other formats")
		}
		return nil
	})
	web := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // over HTTP/1, the client may miss an early refusal
		r.Body = io.NopCloser(bytes.NewReader(body))
		handler.ServeHTTP(w, r)
	})}
	go func() { _ = web.Serve(l) }()
	<-ctx.Done()
	return web.Shutdown(context.Background())
}

// listen leaves its address in a file. The address changes unless the socket is handed over.
func listen() (net.Listener, error) {
	if file := fdstore.Take()["port"]; file != nil {
		defer file.Close()
		return net.FileListener(file)
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: fmt.Sprintf("@holt-test-%d-%d", os.Getpid(), time.Now().UnixNano())})
	if err != nil {
		return nil, err
	}
	_ = fdstore.Put("port", l) // the test's systemd has no socket
	return l, datadir.Put("address", []byte(l.Addr().String()))
}
