package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	// timeout bounds each command and each wait for something that has to happen. Test machines are busy.
	timeout = 2 * time.Minute
	// shortWait bounds a wait for something that may rightly never happen.
	shortWait = 6 * time.Second
	// calm is the time for a late reaction to show.
	calm = 2 * time.Second
	// rescanTime is how long an agent may take to notice a change on its disk.
	rescanTime = 10 * time.Second
)

// Options describe a run.
type Options struct {
	Seed uint64
	// Length is how long new steps begin. Every action of Only gets one step, even if that takes longer.
	Length time.Duration
	// Only has the names of the actions to use. If it is empty, all are used.
	Only []string
	// Settle is how long a rule may be broken after a step, before that counts as a violation.
	Settle time.Duration
	// KeepGoing continues after a violation.
	KeepGoing bool
	// OtherBuild allows a binary without a trash and without holt volume adopt. The run then leaves out what needs them.
	OtherBuild bool
	// VolumeBackups says that the servers have --backup-to. Without it, the actions that need it do nothing.
	VolumeBackups bool
	// Dir is a directory for backups and other files of the run.
	Dir string
	Out io.Writer
}

// Report says what a run has done.
type Report struct {
	// Steps counts the steps by their action.
	Steps map[string]int
	// Adoptions counts the advised adoptions that succeeded, by the action during which they happened.
	Adoptions map[string]int
	// Restores counts the restores of volumes and namespaces that succeeded, in the same way.
	Restores map[string]int
	// Kills has the kills during the operations on whole namespaces and nodes.
	Kills Kills
	// Tokens is the number of acknowledged writes.
	Tokens     int
	Violations []judge.Violation
}

// errViolation stops a run at its first violation.
var errViolation = errors.New("stopped at the first violation")

// run belongs to one goroutine.
type run struct {
	Options
	cluster  *harness.Cluster
	machines []*machine
	scanner  *scanner
	ledger   judge.Ledger
	keys     keys
	// backups are the files that the operator has saved, oldest first.
	backups []string
	// volumeBackups are the backups of volumes that the operator has taken.
	volumeBackups []volumeBackup
	// started has the PVCs that have had a pod. Any other one has no data anywhere, so nothing may keep its pod waiting.
	started []claim
	// outrun has the moments that were over before their last kill was due.
	outrun map[Moment]bool
	// serial makes names unique.
	serial int

	step   int
	action string
	random *rand.Rand

	stop       context.CancelCauseFunc
	report     Report
	violations []string // as printed
}

// Run works on the cluster until the time is up. It needs servers that run agents too, and one plain agent. The error lists
// the violations.
func Run(ctx context.Context, c *harness.Cluster, o Options) (Report, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	r := &run{Options: o, cluster: c, machines: machinesOf(c), scanner: newScanner(o.Dir), stop: stop}
	r.keys.opens = map[attempt]bool{}
	r.report = Report{Steps: map[string]int{}, Adoptions: map[string]int{}, Restores: map[string]int{}, Kills: Kills{}}
	r.outrun = map[Moment]bool{}
	r.prepare(ctx)

	next := schedule(o.Seed, o.Only)
	end := time.Now().Add(o.Length)
	for ctx.Err() == nil && (time.Now().Before(end) || r.step < len(o.Only)) {
		a := next()
		r.step++
		r.action = a.name
		r.random = rand.New(rand.NewPCG(o.Seed, uint64(r.step)))
		r.report.Steps[a.name]++
		r.say("== %s", a.name)
		a.do(r, ctx)
		r.check(ctx)
	}
	harness.Sleep(ctx, rescanTime) // no later step would notice what the last one has set off
	r.check(ctx)
	if r.VolumeBackups {
		r.listVolumeBackups(ctx) // reports the damaged ones
	}
	r.say("%d tokens acknowledged, of which %d are still owed; adoptions: %v; restores: %v",
		r.report.Tokens, len(r.ledger.Tokens), r.report.Adoptions, r.report.Restores)
	if len(r.report.Kills) > 0 {
		r.say("kills by operation and stage:\n%s", r.report.Kills)
	}
	return r.report, r.result(context.Cause(ctx))
}

func (r *run) result(cause error) error {
	if errors.Is(cause, errViolation) {
		cause = nil
	}
	if len(r.violations) == 0 {
		return cause
	}
	kinds := map[judge.Kind]int{}
	for _, v := range r.report.Violations {
		kinds[v.Kind]++
	}
	return errors.Join(fmt.Errorf("violations by kind: %v\n%s", kinds, strings.Join(r.violations, "\n")), cause)
}

// prepare creates what the check looks at, and a first backup for the restores.
func (r *run) prepare(ctx context.Context) {
	r.action = "start"
	help := string(r.mustQuery(ctx, "volume", "--help"))
	r.ledger.Trash = strings.Contains(help, "trash")
	if !r.ledger.Trash {
		r.say("this binary has no trash and cannot adopt, so a deletion counts as immediate")
		if !r.OtherBuild {
			r.must(errors.New("holt volume has no trash; rebuild the binary, or pass an older release with -binary"))
		}
	}
	r.createTokenSecret(ctx)
	r.check(ctx)
	r.save(ctx)
}

func (r *run) say(format string, args ...any) {
	fmt.Fprintf(r.Out, "%s step %d: %s\n", time.Now().Format(time.TimeOnly), r.step, fmt.Sprintf(format, args...))
}

// must stops the run if err is not nil, and reports whether it was nil.
func (r *run) must(err error) bool {
	if err != nil {
		r.stop(fmt.Errorf("step %d (%s): %w", r.step, r.action, err))
	}
	return err == nil
}

// await calls probe until it succeeds or the time is up.
func await(ctx context.Context, limit time.Duration, what string, probe func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return harness.AwaitCommand(ctx, what, probe)
}

// retry is for requests that fail only while a server is away. It stops the run if they keep failing.
func (r *run) retry(ctx context.Context, what string, request func(context.Context) error) bool {
	return r.must(await(ctx, timeout, what, request))
}

func (r *run) known(v judge.Violation) bool { return slices.ContainsFunc(r.report.Violations, v.Same) }

// record prints the violations that are new.
func (r *run) record(ctx context.Context, violations ...judge.Violation) {
	if ctx.Err() != nil {
		return
	}
	for _, v := range violations {
		if r.known(v) {
			continue
		}
		r.say("VIOLATION: %s", v)
		r.report.Violations = append(r.report.Violations, v)
		r.violations = append(r.violations, fmt.Sprintf("seed %d, step %d (%s): %s", r.Seed, r.step, r.action, v))
		if !r.KeepGoing {
			r.stop(errViolation)
		}
	}
}

// check waits until all machines are in the cluster and all rules hold, and records the rules that stay broken.
func (r *run) check(ctx context.Context) {
	r.awaitMachines(ctx)
	r.expect(ctx, func() []judge.Violation {
		view := r.look(ctx)
		view.Backups = r.retainedBackups(ctx)
		if err := r.tryToken(ctx); err != nil {
			view.TokenError = err.Error()
		}
		return slices.DeleteFunc(r.ledger.Violations(view), r.known)
	})
}

// expect waits until find returns no violations, and reports whether it has. It records those that stay.
func (r *run) expect(ctx context.Context, find func() []judge.Violation) bool {
	end := time.Now().Add(r.Settle)
	for ctx.Err() == nil {
		lastLook := time.Now().After(end)
		violations := find()
		if len(violations) == 0 || lastLook {
			r.record(ctx, violations...)
			return len(violations) == 0 && ctx.Err() == nil
		}
		harness.Sleep(ctx, time.Second)
	}
	return false
}

// look returns what holt volume list shows, and what the disks have.
func (r *run) look(ctx context.Context) judge.View {
	return judge.View{Rows: r.rows(ctx), Disks: r.disks(ctx), NeverMounted: r.neverMounted(ctx)}
}

func (r *run) oneIn(n int) bool { return r.random.IntN(n) == 0 }

func pick[T any](r *run, choices []T) T { return choices[r.random.IntN(len(choices))] }

// newName returns a name that the run has not used before.
func (r *run) newName(prefix string) string {
	r.serial++
	return fmt.Sprint(prefix, r.serial)
}
