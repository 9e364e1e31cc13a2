//go:build linux && cgo

package program

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/opencontainers/runc/libcontainer/utils"
	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/supervisor"
	"github.com/holt-project/holt/internal/linux/sysmon"
)

// serve runs a pod until it is shut down. It reads the pod's directory from standard input, which can take a long time for
// a spare shim, and exits if the input is empty. It reports on protocol.ReadyFD that it is ready, or why it failed.
func serve() error {
	// Do not pass inherited descriptors on to children. The agent waits until every copy of ReadyFD is closed.
	if err := utils.CloseExecFrom(protocol.ReadyFD); err != nil {
		return err
	}
	parent := os.NewFile(protocol.ReadyFD, "ready")
	sysmon.Calm(500 * time.Microsecond) // best effort; a failure only costs CPU time
	ahead := supervisor.Prepare()       // if this fails, Serve creates the pod's namespaces itself
	dir, err := io.ReadAll(os.Stdin)
	if err != nil || len(dir) == 0 {
		return err
	}

	reportedReady := false
	err = servePod(string(dir), ahead, func() error {
		reportedReady = true
		_, err := io.WriteString(parent, protocol.Ready)
		return errors.Join(err, parent.Close())
	})
	if err != nil && !reportedReady {
		_, _ = io.WriteString(parent, err.Error()) // best effort; the error is also returned
	}
	return err
}

// servePod enters the pod's directory, redirects the log and serves. It undoes nothing if it fails, because the process
// then exits.
func servePod(dir string, ahead *supervisor.Ahead, ready func() error) error {
	// The working directory also shows an administrator which pod this shim serves.
	if err := os.Chdir(dir); err != nil {
		return err
	}
	if err := logTo(protocol.LogFile); err != nil {
		return err
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	return supervisor.Serve(dir, ahead, log, ready)
}

// logTo redirects standard error to a file, which also captures the output of libcontainer and the Go runtime.
func logTo(path string) error {
	log, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	if err := unix.Dup3(int(log.Fd()), int(os.Stderr.Fd()), 0); err != nil {
		return fmt.Errorf("log to %s: %w", path, err)
	}
	logrus.SetLevel(logrus.WarnLevel) // libcontainer logs with logrus
	return nil
}
