package floatingip

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
)

const (
	// maxOutput is how many bytes of a hook's output are logged.
	maxOutput = 4096
	// outputWait is how long a hook's children may keep its output open after it has exited.
	outputWait = time.Second
	searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
)

// Hook is the operator's program that points the floating IP to this machine.
type Hook struct {
	Path string
	// The program gets these three in its environment.
	FloatingIP, ServerAddress netip.Addr
	ServerName                string
	Log                       *slog.Logger
}

// CheckHook returns an error unless path is an executable file that only root can change or replace.
func CheckHook(path string) error {
	if !filepath.IsAbs(path) || filepath.Clean(path) != path {
		return errors.New(`the path must be absolute, without "." or ".."`)
	}
	for name := path; ; name = filepath.Dir(name) {
		info, err := os.Lstat(name)
		if err != nil {
			return err
		}
		switch {
		case info.Mode()&fs.ModeSymlink != 0:
			return fmt.Errorf("%s is a symbolic link: pass the path that realpath prints", name)
		case info.Sys().(*syscall.Stat_t).Uid != 0:
			return fmt.Errorf("%s is not owned by root: keep the hook in a directory such as /etc/holt, and run chown root on it", name)
		case info.Mode().Perm()&0o022 != 0:
			return fmt.Errorf("%s is writable by its group or by others: keep the hook in a directory such as /etc/holt, and run chmod go-w on it", name)
		case name == path && (!info.Mode().IsRegular() || info.Mode().Perm()&0o100 == 0):
			return fmt.Errorf("%s is not an executable file", name)
		case name == "/":
			return nil
		}
	}
}

// Run runs the program in a process group of its own, and kills that group when ctx ends or the program exits. The output goes
// only to the log, because it may contain the provider's credentials, and errors are shown in holt status and in alerts.
func (h Hook) Run(ctx context.Context) error {
	if err := CheckHook(h.Path); err != nil {
		return err
	}
	var output lastBytes
	cmd := exec.CommandContext(ctx, h.Path)
	cmd.Dir = "/"
	cmd.Env = []string{
		"PATH=" + searchPath,
		"HOME=/root",
		"HOLT_FLOATING_IP=" + h.FloatingIP.String(),
		"HOLT_SERVER_NAME=" + h.ServerName,
		"HOLT_SERVER_ADDRESS=" + h.ServerAddress.String(),
	}
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = outputWait
	killGroup := func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Cancel = killGroup
	runtime.LockOSThread() // the kernel sends Pdeathsig when the thread that started the child exits
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return err
	}
	err := cmd.Wait()
	_ = killGroup() // fails if the program has left no process behind
	if len(output) > 0 {
		h.Log.Info("the hook for the floating IP has printed output", "output", string(output))
	}
	switch {
	case cmd.ProcessState != nil && cmd.ProcessState.Success():
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("it timed out after %s", hookTimeout)
	}
	return err
}

// lastBytes keeps the last maxOutput bytes that are written to it.
type lastBytes []byte

func (b *lastBytes) Write(data []byte) (int, error) {
	all := append(*b, data...)
	*b = all[max(0, len(all)-maxOutput):]
	return len(data), nil
}
