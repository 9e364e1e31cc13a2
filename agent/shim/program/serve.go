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

// serve owns a pod until it is shut down. It reads the pod's folder from its standard input, for which it may wait long, and
// says on a descriptor that it is ready, or why it is not. Without a folder it ends.
func serve() error {
	// What the agent has leaked to us goes no further; and it waits until nobody holds the descriptor.
	if err := utils.CloseExecFrom(protocol.ReadyFD); err != nil {
		return err
	}
	parent := os.NewFile(protocol.ReadyFD, "ready")
	sysmon.Calm(500 * time.Microsecond)
	ahead := supervisor.Prepare()
	dir, err := io.ReadAll(os.Stdin)
	if err != nil || len(dir) == 0 {
		return err
	}
	told := false
	err = os.Chdir(string(dir)) // which tells people whose shim it is
	if err == nil {
		err = logTo(protocol.LogFile)
	}
	if err == nil {
		err = supervisor.Serve(string(dir), ahead, slog.New(slog.NewTextHandler(os.Stderr, nil)), func() error {
			told = true
			_, err := io.WriteString(parent, protocol.Ready)
			return errors.Join(err, parent.Close())
		})
	}
	if err != nil && !told {
		_, _ = io.WriteString(parent, err.Error())
	}
	return err
}

// logTo makes a file the standard error, to which libcontainer and the Go runtime write as well.
func logTo(path string) error {
	log, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	if err := unix.Dup3(int(log.Fd()), int(os.Stderr.Fd()), 0); err != nil {
		return fmt.Errorf("log to %s: %w", path, err)
	}
	logrus.SetLevel(logrus.WarnLevel) // libcontainer's
	return nil
}
