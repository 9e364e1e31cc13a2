//go:build linux

package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/fdstore"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// trialVariable gives the folder to the new process, and childVariable to the agent of holt server --agent.
	trialVariable = "HOLT_UPGRADE_TRIAL"
	childVariable = "HOLT_UPGRADE_PARENT"
	// probation is how long the new process must stay ready.
	probation = 2 * time.Second
	// rollbackTime covers the end of a failed trial and the start of the old binary.
	rollbackTime = 30 * time.Second
	pollInterval = 50 * time.Millisecond
)

// Config describes a server or an agent.
type Config struct {
	Version, DataDir string
	OptOut           bool
	// Ready reports whether the process does its work now.
	Ready func() bool
	Log   *slog.Logger
}

// Process is this process, as the subject of upgrades.
type Process struct {
	cfg        Config
	installed  string
	keyFile    string
	folder     folder
	child      bool
	runningSum func() (string, error)
	restart    chan struct{} // closed when the staged binary is to be executed

	changing sync.Mutex // held by a request that changes the folder

	mu      sync.Mutex // guards what follows
	staged  string
	inTrial bool
}

// New must be called before the process starts a child.
func New(cfg Config) (*Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &Process{cfg: cfg, installed: cmp.Or(os.Getenv(InstallVariable), self), restart: make(chan struct{}), runningSum: sync.OnceValues(sumRunning)}
	p.folder, p.keyFile = folderOf(p.installed, cfg.DataDir), cmp.Or(os.Getenv(KeyFileVariable), KeyFile)
	if dir := os.Getenv(childVariable); dir != "" {
		p.folder = folder(dir)
		p.child = true
	} else if dir := os.Getenv(trialVariable); dir != "" {
		t, err := folder(dir).trial()
		if err != nil {
			return nil, fmt.Errorf("the trial of this binary has ended: %w", err)
		}
		p.folder = folder(dir)
		p.installed = t.Installed
		p.inTrial = true
	}
	return p, os.Unsetenv(trialVariable)
}

func sumRunning() (string, error) { return sumFile(runningBinary) }

func sumFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return Sum(paced(f))
}

// ChildEnv is the entry in the environment of a child that is upgraded together with this process.
func (p *Process) ChildEnv() string { return childVariable + "=" + string(p.folder) }

// Downtime tells stopping work for how long it may be away. It is zero unless the stop belongs to a trial.
func (p *Process) Downtime() time.Duration {
	t, err := p.folder.trial()
	if err != nil {
		return 0
	}
	return t.Timeout + rollbackTime
}

// Run runs work until ctx ends. For a trial it cancels work, and executes the staged binary instead of returning.
func (p *Process) Run(ctx context.Context, work func(context.Context) error) error {
	if p.child {
		return work(ctx)
	}
	fdstore.KeepForExec()
	working, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	if _, inTrial := p.state(); inTrial {
		inherited := children()
		wg.Go(func() { reap(working, inherited) })
		wg.Go(func() { p.commitWhenReady(working) })
	} else {
		p.cleanUp()
	}
	var restarts bool
	wg.Go(func() {
		select {
		case <-p.restart:
			restarts = true
			stop()
		case <-working.Done():
		}
	})
	err := work(working)
	stop()
	wg.Wait()
	if _, inTrial := p.state(); ctx.Err() != nil || !inTrial {
		p.cleanUp() // a watchdog then leaves the process stopped
	} else if restarts {
		if err != nil {
			p.cfg.Log.Warn("the old binary did not stop cleanly", "error", err)
		}
		err = fdstore.Exec(p.folder.binary(), os.Args, append(os.Environ(), trialVariable+"="+string(p.folder)))
		return fmt.Errorf("execute %s: %w", p.folder.binary(), err)
	}
	return err
}

func (p *Process) state() (staged string, inTrial bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.staged, p.inTrial
}

func (p *Process) setState(staged string, inTrial bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.staged = staged
	p.inTrial = inTrial
}

// cleanUp removes the folder, unless it belongs to another process with the same data folder.
func (p *Process) cleanUp() {
	if _, err := os.Stat(string(p.folder)); err != nil || inUse(p.cfg.DataDir) {
		return
	}
	if err := p.folder.remove(); err != nil {
		p.cfg.Log.Warn("a staged binary could not be removed", "error", err)
	}
}

func inUse(dataDir string) bool {
	release, err := datadir.Lock(dataDir, "process")
	if err == nil {
		release()
	}
	return err != nil
}

func (p *Process) commitWhenReady(ctx context.Context) {
	for since := time.Now(); time.Since(since) < probation; {
		if !sleep.For(ctx, pollInterval) {
			return
		}
		if !p.cfg.Ready() {
			since = time.Now()
		}
	}
	if err := os.Rename(p.folder.binary(), p.installed); err != nil {
		p.cfg.Log.Error("the new binary could not be installed, so the old binary returns", "error", err)
		return
	}
	p.cfg.Log.Info("the new binary is installed", "path", p.installed, "version", p.cfg.Version)
	if err := errors.Join(datadir.Sync(filepath.Dir(p.installed)), p.folder.remove(), os.Remove(filepath.Join(p.cfg.DataDir, failureFile))); err != nil {
		p.cfg.Log.Warn("the files of the upgrade could not be cleaned up", "error", err)
	}
	p.setState("", false)
}
