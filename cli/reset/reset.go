package reset

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
)

// Options are the flags and streams of holt reset.
type Options struct {
	Kubeconfig, Context string
	Yes, Force, DryRun  bool
	DrainTimeout        time.Duration
	In                  io.Reader
	Out                 io.Writer
}

type step struct {
	title string
	items []string
	run   func(context.Context) error
	// forcible steps need the cluster. With --force their failure does not end the reset.
	forcible bool
}

type plan struct {
	steps    []step
	kept     []string // the things that stay, each with its reason
	refusals []string // objections that only --force overrides
}

// add adds a step, unless it has no items.
func (p *plan) add(title string, items []string, run func(context.Context) error) {
	if len(items) > 0 {
		p.steps = append(p.steps, step{title: title, items: items, run: run})
	}
}

func (p *plan) keep(format string, args ...any) {
	p.kept = append(p.kept, fmt.Sprintf(format, args...))
}

func (p *plan) refuse(format string, args ...any) {
	p.refusals = append(p.refusals, fmt.Sprintf(format, args...))
}

// Run resets the machine.
func Run(ctx context.Context, m machine.Machine, o Options) error {
	if err := errors.Join(m.Server.Err, m.Agent.Err, checkDataFolder(m.Server), checkDataFolder(m.Agent)); err != nil {
		return fmt.Errorf("nothing is removed, because Holt's folders are not certain: %w", err)
	}
	if m.Agent.Present && (m.Agent.Settings["run-dir"] == "" || m.Agent.Settings["cgroup-root"] == "") {
		return errors.New("the defaults belong to another network namespace: give --run-dir and --cgroup-root too")
	}
	var p plan
	c, err := planLeaving(ctx, &p, m, o)
	if err != nil {
		return err
	}
	defer c.close()
	planShutdown(&p, m.Agent) // the agent of a server ends with the removal
	p.steps = append(p.steps, c.removal...)
	planStop(&p, m)
	c.planNodeDeletion(&p)
	// Only a member is sure to share its keys with the others. With --force all members can be reset at once.
	if c.removal == nil || o.Force {
		if err := planKeys(&p, m.Server); err != nil {
			return err
		}
	}
	planThaw(&p, m.Agent)
	if err := errors.Join(planPods(&p, m.Agent), planNetwork(&p, m), planFolders(&p, m, c.notes)); err != nil {
		return err
	}
	if m.Main {
		if err := planUninstall(&p); err != nil {
			return err
		}
	} else if machine.Exists(machine.ConfigDir) {
		p.keep("%s and the installed files: they belong to the network namespace of process 1", machine.ConfigDir)
	}
	return p.carryOut(ctx, o, repeatCommand(m, o))
}

func (p *plan) carryOut(ctx context.Context, o Options, repeat string) error {
	for _, s := range p.steps {
		printList(o.Out, s.title, s.items)
	}
	printList(o.Out, "Keep", p.kept)
	if len(p.refusals) > 0 && !o.Force {
		return fmt.Errorf("nothing is changed: %s; --force resets the machine anyway", strings.Join(p.refusals, "; "))
	}
	printList(o.Out, "Ignore, because of --force", p.refusals)
	if len(p.steps) == 0 {
		fmt.Fprintln(o.Out, "There is nothing to remove.")
		return nil
	}
	if o.DryRun {
		return nil
	}
	if !o.Yes && !confirmed(ctx, o) {
		return errors.New("nothing is changed: answer yes, or give --yes")
	}
	fmt.Fprintf(o.Out, "\nAfter an interruption, run: %s\n", repeat)
	for _, s := range p.steps {
		fmt.Fprintln(o.Out, s.title, "...")
		switch err := s.run(ctx); {
		case ctx.Err() != nil:
			return fmt.Errorf("interrupted; to go on, run: %s", repeat)
		case err != nil && s.forcible && o.Force:
			fmt.Fprintf(o.Out, "  ignored, because of --force: %v\n", err)
		case err != nil:
			return fmt.Errorf("%w; to go on, run: %s", err, repeat)
		}
	}
	fmt.Fprintln(o.Out, "Holt is removed from this machine.")
	return nil
}

func printList(w io.Writer, title string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(w, "%s:\n  %s\n", title, strings.Join(items, "\n  "))
	}
}

func confirmed(ctx context.Context, o Options) bool {
	fmt.Fprint(o.Out, "\nThis cannot be undone. Type yes to go on: ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(io.LimitReader(o.In, 80)).ReadString('\n') // no answer means no
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-answer:
		return slices.Contains([]string{"y", "yes"}, line)
	case <-ctx.Done():
		return false
	}
}

// repeatCommand names the folders, because a stopped process no longer tells them.
func repeatCommand(m machine.Machine, o Options) string {
	command := "holt reset"
	flag := func(wanted bool, name, value string) {
		if wanted {
			command += fmt.Sprintf(" --%s '%s'", name, strings.ReplaceAll(value, "'", `'\''`))
		}
	}
	flag(m.Server.Present, "server-data-dir", m.Server.Settings["data-dir"])
	flag(m.Agent.Present, "agent-data-dir", m.Agent.Settings["data-dir"])
	flag(m.Agent.Present, "run-dir", m.Agent.Settings["run-dir"])
	flag(m.Agent.Present, "cgroup-root", m.Agent.Settings["cgroup-root"])
	flag(o.Kubeconfig != "", "kubeconfig", o.Kubeconfig)
	flag(o.Context != "", "context", o.Context)
	if o.Force {
		command += " --force"
	}
	return command
}

// retry calls try until it succeeds. After the limit it returns the last error that the limit has not caused.
func retry(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var last error
	policy := backoff.Policy{First: 50 * time.Millisecond, Max: time.Second}
	for delay := policy.First; ; delay = policy.Next(delay) {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !sleep.For(ctx, delay) {
			return last
		}
	}
}
