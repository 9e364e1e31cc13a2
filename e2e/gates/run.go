package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// inherited matches the environment variables that a gate gets: those that describe the machine, its caches, proxies and
// certificates. Any other could select tests or shorten them, as STEPS and HOLT_BIN do.
var inherited = regexp.MustCompile(`^(PATH|HOME|USER|LANG|TERM|TMPDIR|CC|ACCEL|MINIO|XDG_\w+|` +
	`GO(ROOT|PATH|CACHE|MODCACHE|PROXY|SUMDB|NOSUMDB|TOOLCHAIN)|(?i:\w+_proxy|npm_config_\w+)|\w*SSL_\w+|\w+_CA_\w+)=`)

// runGates runs each selected gate, also after one has failed.
func runGates(ctx context.Context, record record, all, selected []gate, out io.Writer) error {
	commit, err := cleanCommit()
	if err != nil {
		return fmt.Errorf("%w\ncommit them, or run the test without recording it: make %s", err, selected[0].arguments)
	}
	var failed []string
	for _, g := range selected {
		fmt.Fprintf(out, "==> gate %s: make %s\n", g.name, g.arguments)
		began := time.Now()
		err := runGate(ctx, g, commit, out)
		minutes := int(math.Ceil(time.Since(began).Minutes()))
		if ctx.Err() != nil {
			return fmt.Errorf("%s was interrupted", g.name)
		}
		if err != nil {
			fmt.Fprintf(out, "==> gate %s FAILED after %d min: %v\n", g.name, minutes, err)
			failed = append(failed, g.name)
			continue
		}
		if err := record.add(all, g.name, pass{commit, time.Now().UTC().Format(time.DateOnly), minutes}); err != nil {
			return fmt.Errorf("record the pass of %s: %w", g.name, err)
		}
		fmt.Fprintf(out, "==> gate %s passed at %s in %d min; commit %s\n", g.name, commit, minutes, record)
	}
	if len(failed) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	return nil
}

func runGate(ctx context.Context, g gate, commit string, out io.Writer) error {
	cmd := exec.CommandContext(ctx, "bash", "-c", "exec make "+g.arguments)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool { return !inherited.MatchString(variable) })
	cmd.Stdout = out
	cmd.Stderr = out
	// An interruption must reach all of make's children, as it would from a terminal, so that each can remove its cluster.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	if err := cmd.Run(); err != nil {
		return err
	}
	now, err := cleanCommit()
	if err != nil {
		return fmt.Errorf("its tests passed, but %w", err)
	}
	if now != commit {
		return fmt.Errorf("its tests passed, but the checkout has moved from %s to %s", commit, now)
	}
	return nil
}

// mostOverdue returns the first gate that has never passed, or else the one whose pass is the most commits old.
func mostOverdue(gates []gate, passes map[string]pass) gate {
	overdue := gates[0]
	oldest := -1
	for _, g := range gates {
		p, passed := passes[g.name]
		if !passed {
			return g
		}
		age, err := commitsSince(p.commit)
		if err != nil {
			return g
		}
		if age > oldest {
			overdue = g
			oldest = age
		}
	}
	return overdue
}
