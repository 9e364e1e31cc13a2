package siteprocess

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/sites/confine"
	"github.com/holt-project/holt/internal/linux/memory"
)

// controlFD is the descriptor of Files.Control in a child.
const controlFD = 3

// Main confines this process and serves. args are those that Launcher appends to its command.
func Main(ctx context.Context, args []string) error {
	var o Options
	if len(args) != 2 || o.LogLevel.UnmarshalText([]byte(args[1])) != nil {
		return errors.New("only an agent can start this process")
	}
	o.Node = args[0]
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: o.LogLevel})))
	// Load the root certificates and the time zone now. Go reads them only once, and the confined process cannot open
	// files.
	if _, err := x509.SystemCertPool(); err != nil {
		slog.Warn("cannot read the machine's root certificates, so publicly signed certificates will not be trusted", "error", err)
	}
	_ = time.Local.String() // falls back to UTC if the time zone cannot be read
	// The name is cosmetic, so a failure to set it is ignored.
	_ = os.WriteFile("/proc/self/comm", []byte("holt-sites"), 0) // ps would show "exe"
	if err := closeInherited(); err != nil {
		return err
	}
	if err := confine.Enter(); err != nil {
		return err
	}
	go memory.ForProxy().Run(ctx)
	return Serve(ctx, Files{Control: os.NewFile(controlFD, "control"), AccessLog: os.Stdout, Log: os.Stderr}, o)
}

// closeInherited closes the descriptors that the agent's own parent has left open. Go opens all others with CLOEXEC.
func closeInherited() error {
	// If the listing fails halfway, close what it found and then return the error. Fcntl fails for a descriptor that is
	// already closed, such as the listing's own.
	entries, err := os.ReadDir("/proc/self/fd")
	for _, e := range entries {
		fd, _ := strconv.Atoi(e.Name()) // the kernel wrote it
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && fd > controlFD && flags&unix.FD_CLOEXEC == 0 {
			closeFD(fd)
		}
	}
	return err
}
