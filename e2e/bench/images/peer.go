package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// peer is a containerd of our own.
type peer struct {
	dir    string
	daemon *exec.Cmd
}

const startTimeout = 30 * time.Second

func startPeer(ctx context.Context, dir string) (*peer, error) {
	for _, program := range []string{"containerd", "ctr"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("%w; make bench installs it", err)
		}
	}
	p := &peer{dir: dir}
	config := filepath.Join(dir, "config.toml")
	// Of its plugins only those that ctr needs here: the others would look at the node.
	if err := os.WriteFile(config, []byte("version = 2\ndisabled_plugins = [\"io.containerd.grpc.v1.cri\"]\n"), 0o600); err != nil {
		return nil, err
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p.daemon = exec.Command("containerd", "--config", config, "--root", filepath.Join(dir, "root"), "--state", filepath.Join(dir, "state"),
		"--address", p.socket())
	p.daemon.Stdout = log
	p.daemon.Stderr = log
	p.daemon.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
	if err := p.daemon.Start(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := p.ctr(ctx, "version")
		if err == nil {
			return p, nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return nil, errors.Join(fmt.Errorf("containerd does not answer: %w", err), p.stop())
		}
	}
}

func (p *peer) socket() string { return filepath.Join(p.dir, "c.sock") }

func (p *peer) ctr(ctx context.Context, args ...string) error {
	said, err := exec.CommandContext(ctx, "ctr", append([]string{"--address", p.socket()}, args...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ctr %v: %w: %s", args, err, said)
	}
	return nil
}

func (p *peer) stop() error {
	if err := p.daemon.Process.Signal(unix.SIGTERM); err != nil {
		return err
	}
	_ = p.daemon.Wait() // it says how it was ended
	return nil
}
