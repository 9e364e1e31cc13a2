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
	"github.com/holt-project/holt/internal/shellword"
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
	// forcible steps need the cluster. With --force, the reset continues if they fail.
	forcible bool
}

type plan struct {
	steps      []step
	kept       []string // the things that stay, each with its reason
	objections []string // objections that only --force overrides
}

// add adds a step, unless it has no items.
func (p *plan) add(title string, items []string, run func(context.Context) error) {
	if len(items) > 0 {
		p.steps = append(p.steps, step{title: title, items: items, run: run})
	}
}

// lists reports whether a step has this item.
func (p *plan) lists(item string) bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return slices.Contains(s.items, item) })
}

func (p *plan) keep(format string, args ...any) {
	p.kept = append(p.kept, fmt.Sprintf(format, args...))
}

// addObjection records a reason not to reset the machine. Planning continues, so that the user sees all of them.
func (p *plan) addObjection(format string, args ...any) {
	p.objections = append(p.objections, fmt.Sprintf(format, args...))
}

// Run resets the machine.
func Run(ctx context.Context, m machine.Machine, o Options) error {
	if err := errors.Join(m.Server.Err, m.Agent.Err, checkDataDir(m.Server), checkDataDir(m.Agent)); err != nil {
		return fmt.Errorf("nothing was removed, because Holt's directories could not be determined: %w", err)
	}
	if m.Agent.Present && (m.Agent.Settings["run-dir"] == "" || m.Agent.Settings["cgroup-root"] == "") {
		return errors.New("the default paths belong to another network namespace, so you must also pass --run-dir and --cgroup-root")
	}
	var p plan
	c, err := planLeaving(ctx, &p, m, o)
	if err != nil {
		return err
	}
	defer c.close()
	// They only add steps, which p.execute runs.
	planShutdown(&p, m.Agent) // comes first, because removing a server also stops its agent
	p.steps = append(p.steps, c.removal...)
	planStop(&p, m)
	c.planNodeDeletion(&p)
	// Keep a copy of the keys unless other servers are certain to have them. That is true only if this server leaves a
	// cluster as a member, and not with --force, which allows all members to be reset at once.
	if c.removal == nil || o.Force {
		if err := planKeys(&p, m.Server); err != nil {
			return err
		}
	}
	planThaw(&p, m.Agent)
	// These only read the machine and add steps, so all three run and report their problems together. No step runs after an error.
	podsErr := planPods(&p, m.Agent)
	networkErr := planNetwork(&p, m)
	directoriesErr := planDirectories(&p, m, c.volumes)
	if err := errors.Join(podsErr, networkErr, directoriesErr); err != nil {
		return err
	}
	if m.Main {
		planClusterRecord(&p, m.Server)
		if err := planUninstall(&p); err != nil {
			return err
		}
	} else if machine.Exists(machine.ConfigDir) { // if it cannot be examined, only this note is lost
		p.keep("%s and the installed files: they belong to the host, and this command is running in another network namespace", machine.ConfigDir)
	}
	return p.execute(ctx, o, repeatCommand(m, o))
}

func (p *plan) execute(ctx context.Context, o Options, repeat string) error {
	for _, s := range p.steps {
		printList(o.Out, s.title, s.items)
	}
	printList(o.Out, "Keep", p.kept)
	if len(p.objections) > 0 && !o.Force {
		return fmt.Errorf("nothing was changed: %s; --force resets the machine anyway", strings.Join(p.objections, "; "))
	}
	printList(o.Out, "Ignore, because of --force", p.objections)
	if len(p.steps) == 0 {
		fmt.Fprintln(o.Out, "There is nothing to remove.")
		return nil
	}
	if o.DryRun {
		return nil
	}
	// An answer that cannot be read counts as no, and so does an interruption.
	if !o.Yes && !confirmed(ctx, o) {
		return errors.New("nothing was changed: to confirm the reset, answer yes at the prompt or pass --yes")
	}
	fmt.Fprintf(o.Out, "\nAfter an interruption, run: %s\n", repeat)
	for _, s := range p.steps {
		fmt.Fprintln(o.Out, s.title, "...")
		// A failed step stops the reset, unless the step is forcible and --force is set.
		err := s.run(ctx)
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("interrupted; to continue, run: %s", repeat)
		case err != nil && s.forcible && o.Force:
			fmt.Fprintf(o.Out, "  ignoring this error because of --force: %v\n", err)
		case err != nil:
			return fmt.Errorf("%w; to continue, run: %s", err, repeat)
		}
	}
	fmt.Fprintln(o.Out, "Holt has been removed from this machine.")
	return nil
}

func printList(w io.Writer, title string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(w, "%s:\n  %s\n", title, strings.Join(items, "\n  "))
	}
}

func confirmed(ctx context.Context, o Options) bool {
	fmt.Fprint(o.Out, "\nThis cannot be undone. Type yes to continue: ")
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

// repeatCommand returns the command that resumes an interrupted reset. It spells out the directories, because they cannot
// be read from a process's arguments once the process has stopped.
func repeatCommand(m machine.Machine, o Options) string {
	command := "holt reset"
	flag := func(wanted bool, name, value string) {
		if wanted {
			command += " --" + name + " " + shellword.Quote(value)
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

// retry calls try until it succeeds. On a timeout, it returns the last error from before the timeout.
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
