//go:build linux

package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// stage writes the binary to the staging directory, and keeps it only if it passes all checks.
func (p *Process) stage(ctx context.Context, content io.Reader, sum string, size int64, accept func(Description) error) (err error) {
	err = p.discard()
	if err == nil {
		err = os.Mkdir(string(p.staging), 0o700)
	}
	if err != nil {
		return fmt.Errorf("%w; make the directory that contains %s writable, or set --remote-upgrade=false", err, p.installed)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.discard())
		}
	}()
	if err := checkSpace(filepath.Dir(p.installed), size); err != nil {
		return err
	}
	got, err := writeBinary(p.staging.binary(), io.LimitReader(content, size+1))
	if err != nil {
		return err
	}
	if got != sum {
		return fmt.Errorf("the binary arrived with the SHA-256 sum %s instead of %s; send it again", got, sum)
	}
	if err := p.check(ctx, accept); err != nil {
		return err
	}
	p.setState(sum, false)
	return nil
}

func (p *Process) discard() error {
	p.setState("", false)
	return p.staging.remove()
}

// check runs holt upgrade describe with the staged binary, which must accept this process's flags and configuration file.
func (p *Process) check(ctx context.Context, accept func(Description) error) error {
	d, err := describe(ctx, p.staging.binary(), os.Args[1:])
	if err != nil {
		return fmt.Errorf("the binary cannot run on this machine (%w); it must accept this machine's settings, and %s",
			err, compat.DowngradeAdvice)
	}
	features, err := d.features()
	if err != nil {
		return err
	}
	if err := compat.CheckDowngrade("the binary ("+d.Version+")", features); err != nil {
		return err
	}
	if accept == nil {
		return nil
	}
	return accept(d)
}

// beginTrial starts the watchdog, and has Run execute the staged binary. If the rollback cannot be prepared, it discards
// that binary, and the process keeps running.
func (p *Process) beginTrial(sum string, timeout time.Duration) error {
	previous, err := os.Executable()
	if err != nil {
		return err
	}
	// differs is false if the installed binary cannot be found or checked, and true if only reading it fails.
	t := trial{
		PID:       os.Getpid(),
		Args:      os.Args,
		Previous:  previous,
		Installed: p.installed,
		DataDir:   p.cfg.DataDir,
		Timeout:   timeout,
		Displaced: p.differs(p.installed),
	}
	if err := p.prepareRollback(t); err != nil {
		return errors.Join(err, p.discard())
	}
	p.cfg.Log.Info("restarting with a new binary", "sha256", sum)
	p.setState(sum, true)
	close(p.restart)
	return nil
}

// prepareRollback writes everything that is needed to undo the trial, and then starts the watchdog. If it fails, no watchdog
// is running, and the caller must discard the staging directory. The installed binary and the failure record are not
// restored.
func (p *Process) prepareRollback(t trial) error {
	record, err := json.Marshal(t)
	if err != nil {
		return err
	}
	if err := installRunning(p.staging, p.installed); err != nil {
		return err
	}
	if err := datadir.Put(p.staging.record(), record); err != nil {
		return err
	}
	// Record a failure in advance, because nothing could record it after a power cut. A commit removes it.
	if err := t.recordFailure("the process or its machine was stopped during the upgrade"); err != nil {
		return err
	}
	watchdog := exec.Cmd{
		Path:        runningBinary,
		Args:        []string{os.Args[0], "upgrade", "watchdog", string(p.staging)},
		Stdout:      os.Stdout,
		Stderr:      os.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	return watchdog.Start() // the new process reaps it
}
