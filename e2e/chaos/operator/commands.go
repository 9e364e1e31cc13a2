package operator

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
)

// command prepares holt for the cluster's administrator. The end of the context kills it with SIGKILL.
func (r *run) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, r.cluster.Programs().Holt, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+r.cluster.Local.Kubeconfig(), harness.RareCollections)
	return cmd
}

// query runs holt without logging that, and returns its standard output.
func (r *run) query(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := r.command(ctx, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("holt %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}

// holt runs a command of the operator, and returns all that it printed.
func (r *run) holt(ctx context.Context, args ...string) (string, error) {
	if ctx.Err() != nil {
		return "", ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	line := "holt " + strings.Join(args, " ")
	r.say("%s", line)
	out, err := r.command(ctx, args...).CombinedOutput()
	if err != nil {
		r.say("    %v: %s", err, bytes.TrimSpace(out))
		return string(out), fmt.Errorf("%s: %w: %s", line, err, bytes.TrimSpace(out))
	}
	return string(out), nil
}

// insist repeats a command that has no reason to keep failing, and records a violation if it does.
func (r *run) insist(ctx context.Context, args ...string) (out string, ok bool) {
	end := time.Now().Add(r.Settle)
	for {
		out, err := r.holt(ctx, args...)
		if err == nil {
			return out, true
		}
		if time.Now().After(end) || !harness.Sleep(ctx, calm) {
			r.record(ctx, judge.Violation{Kind: judge.Stuck, Subject: "holt " + strings.Join(args, " "), Evidence: err.Error()})
			return out, false
		}
	}
}

// mustQuery is query for an answer that the run cannot do without.
func (r *run) mustQuery(ctx context.Context, args ...string) (out []byte) {
	r.retry(ctx, "holt answers", func(ctx context.Context) (err error) {
		out, err = r.query(ctx, args...)
		return err
	})
	return out
}

// moment returns a time after the start of a command. Early ones are likelier, because most commands are quick.
func (r *run) moment() time.Duration {
	limit := pick(r, []int{60, 200, 800})
	return time.Duration(30+r.random.IntN(limit)) * time.Millisecond
}

// interrupt kills a command with SIGKILL at a seeded moment, and reports whether it had succeeded by then.
func (r *run) interrupt(ctx context.Context, args ...string) (finished bool) {
	moment := r.moment()
	r.say("kill -9 the next command after %s", moment)
	ctx, cancel := context.WithTimeout(ctx, moment)
	defer cancel()
	_, err := r.holt(ctx, args...)
	return err == nil
}

// background is a command that runs while the run does something else.
type background struct {
	// process is nil if the command could not be started.
	process *os.Process
	// done is closed when the command has exited. Only then may out and err be read.
	done chan struct{}
	out  strings.Builder
	err  error
}

// start starts a command, which is killed after the limit. The run stops if it cannot.
func (r *run) start(ctx context.Context, limit time.Duration, args ...string) *background {
	ctx, cancel := context.WithTimeout(ctx, limit)
	b := &background{done: make(chan struct{})}
	cmd := r.command(ctx, args...)
	cmd.Stdout = &b.out
	cmd.Stderr = &b.out
	r.say("holt %s &", strings.Join(args, " "))
	r.must(cmd.Start())
	b.process = cmd.Process
	go func() {
		defer cancel()
		b.err = cmd.Wait()
		close(b.done)
	}()
	return b
}

// signal does nothing unless the command is running.
func (b *background) signal(signal os.Signal) {
	if b.process != nil {
		_ = b.process.Signal(signal) // it fails only if the command has exited
	}
}

func (b *background) hasExited() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// wait returns all that a command has printed.
func (r *run) wait(b *background) (string, error) {
	<-b.done
	out := strings.TrimSpace(b.out.String())
	if b.err != nil {
		r.say("    %v: %s", b.err, out)
	}
	return out, b.err
}

// during calls f while a command runs, and then waits for the command.
func (r *run) during(ctx context.Context, args []string, f func(command *background)) {
	command := r.start(ctx, timeout, args...)
	f(command)
	_, _ = r.wait(command) // it may fail
}

// rows runs holt volume list.
func (r *run) rows(ctx context.Context) (rows []judge.Row) {
	out := r.mustQuery(ctx, "volume", "list", "-o", "json")
	if err := json.Unmarshal(out, &rows); err != nil {
		r.must(fmt.Errorf("reading the output of holt volume list: %w", err))
	}
	return rows
}
