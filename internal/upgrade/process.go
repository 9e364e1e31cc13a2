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
	// trialVariable passes the staging directory to the new process, and childVariable passes it to the agent of holt
	// server --agent.
	trialVariable = "HOLT_UPGRADE_TRIAL"
	childVariable = "HOLT_UPGRADE_PARENT"
	// minReadyTime is how long the new process must stay ready before its binary is installed.
	minReadyTime = 2 * time.Second
	// rollbackTime is the time allowed for stopping a failed trial and starting the old binary.
	rollbackTime = 30 * time.Second
	pollInterval = 50 * time.Millisecond
)

// Config describes a server or an agent.
type Config struct {
	Version, DataDir string
	OptOut           bool
	// Ready reports whether the process is currently ready.
	Ready func() bool
	Log   *slog.Logger
}

// Process manages upgrades of the current process.
type Process struct {
	cfg        Config
	installed  string
	keyFile    string
	staging    stagingDir
	child      bool
	runningSum func() (string, error)
	restart    chan struct{} // closed when the staged binary is to be executed

	changing sync.Mutex // held by a request that changes the staging directory

	mu      sync.Mutex // guards what follows
	staged  string
	inTrial bool
}

// New returns the Process. Call it before starting any child process.
func New(cfg Config) (*Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	installed := cmp.Or(os.Getenv(InstallVariable), self)
	p := &Process{
		cfg:        cfg,
		installed:  installed,
		keyFile:    cmp.Or(os.Getenv(KeyFileVariable), KeyFile),
		staging:    stagingDirFor(installed, cfg.DataDir),
		runningSum: sync.OnceValues(sumRunning),
		restart:    make(chan struct{}),
	}
	if dir := os.Getenv(childVariable); dir != "" {
		p.staging = stagingDir(dir)
		p.child = true
	} else if dir := os.Getenv(trialVariable); dir != "" {
		t, err := stagingDir(dir).trial()
		if err != nil {
			return nil, fmt.Errorf("the upgrade to this binary is no longer in progress: %w", err)
		}
		p.staging = stagingDir(dir)
		p.installed = t.Installed
		p.inTrial = true
	}
	if err := os.Unsetenv(trialVariable); err != nil {
		return nil, fmt.Errorf("unset %s: %w", trialVariable, err)
	}
	return p, nil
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

// ChildEnv returns the environment entry for a child process that is upgraded together with this one.
func (p *Process) ChildEnv() string { return childVariable + "=" + string(p.staging) }

// Downtime returns how long the process may be unavailable after it stops. It is zero unless the process is stopping for a
// trial.
func (p *Process) Downtime() time.Duration {
	t, err := p.staging.trial()
	if err != nil {
		return 0
	}
	return t.Timeout + rollbackTime
}

// Run calls work until ctx is done. When a trial begins, Run cancels work and executes the staged binary instead of
// returning.
func (p *Process) Run(ctx context.Context, work func(context.Context) error) error {
	if p.child {
		return work(ctx)
	}
	// This only turns on the keeping of sockets for Exec, and cannot fail.
	fdstore.KeepForExec()
	working, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	if _, inTrial := p.state(); inTrial {
		// If /proc cannot be read, the list is empty, and the old binary's children become zombies when they exit.
		inherited := children()
		wg.Go(func() { reap(working, inherited) })
		wg.Go(func() { p.commitWhenReady(working) })
	} else {
		// cleanUp only logs a failure, because leftover files do not keep the process from working.
		p.cleanUp()
	}
	var restarting bool
	wg.Go(func() {
		select {
		case <-p.restart:
			restarting = true
			stop()
		case <-working.Done():
		}
	})
	// The error is returned, unless work was stopped for a trial. In that case it is only logged, and the trial goes
	// ahead.
	err := work(working)
	stop()
	wg.Wait()

	if _, inTrial := p.state(); ctx.Err() != nil || !inTrial {
		p.cleanUp() // without the staged binary, a watchdog exits instead of restarting the process
		return err
	}
	if !restarting {
		return err
	}
	if err != nil {
		p.cfg.Log.Warn("the old binary did not stop cleanly", "error", err)
	}
	env := append(os.Environ(), trialVariable+"="+string(p.staging))
	// Exec returns only if it fails.
	err = fdstore.Exec(p.staging.binary(), os.Args, env)
	return fmt.Errorf("execute %s: %w", p.staging.binary(), err)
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

// cleanUp removes the staging directory, unless it belongs to another process with the same data directory. It leaves the
// directory alone if either cannot be checked, and logs a failed removal.
func (p *Process) cleanUp() {
	if _, err := os.Stat(string(p.staging)); err != nil || inUse(p.cfg.DataDir) {
		return
	}
	if err := p.staging.remove(); err != nil {
		p.cfg.Log.Warn("could not remove a staged binary", "error", err)
	}
}

// inUse reports whether a process holds the lock of the data directory. Any failure to take the lock counts as in use.
func inUse(dataDir string) bool {
	release, err := datadir.Lock(dataDir, "process")
	if err == nil {
		release()
	}
	return err != nil
}

// commitWhenReady installs the staged binary once the process has been continuously ready for minReadyTime.
func (p *Process) commitWhenReady(ctx context.Context) {
	readySince := time.Now()
	for time.Since(readySince) < minReadyTime {
		if !sleep.For(ctx, pollInterval) {
			return
		}
		if !p.cfg.Ready() {
			readySince = time.Now()
		}
	}
	if err := os.Rename(p.staging.binary(), p.installed); err != nil {
		p.cfg.Log.Error("could not install the new binary; the upgrade will be rolled back", "error", err)
		return
	}
	p.cfg.Log.Info("installed the new binary", "path", p.installed, "version", p.cfg.Version)

	// The upgrade is committed, so each of these steps runs even if an earlier one fails.
	syncErr := datadir.Sync(filepath.Dir(p.installed))
	stagingErr := p.staging.remove()
	failureErr := os.Remove(filepath.Join(p.cfg.DataDir, failureFile))
	if err := errors.Join(syncErr, stagingErr, failureErr); err != nil {
		p.cfg.Log.Warn("could not clean up after the upgrade", "error", err)
	}
	p.setState("", false)
}
