package operator

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
)

// The processes that get kill -9 during an operation.
const (
	theCommand = "command"
	theLeader  = "leader"
	theAgent   = "agent"
)

var victims = []string{theCommand, theLeader, theAgent}

// stage is how far an operation has come. The stages of a restore's journal are among them.
type stage = restorejournal.Stage

const (
	// starting lasts until the command has left a trace in the cluster, and finished begins when it has removed the last one.
	starting stage = "start"
	finished stage = "finished"
	// While a lost volume is restored, its PVC is first deleted, and then created again and filled.
	claimDeleted stage = "PVC deleted"
	claimFilling stage = "PVC filling"
)

// killWindows says how far into a stage a kill may come. Any other stage is so short that the kill comes at once.
var killWindows = map[stage]time.Duration{
	starting:               400 * time.Millisecond,
	restorejournal.Backup:  time.Second,
	restorejournal.Volumes: 3 * time.Second,
	claimFilling:           time.Second,
}

// Moment is a stage of a kind of operation.
type Moment struct {
	Operation string
	Stage     stage
}

// Kills counts the kills at each moment by their victim.
type Kills map[Moment]map[string]int

func (k Kills) add(at Moment, victim string) {
	if k[at] == nil {
		k[at] = map[string]int{}
	}
	k[at][victim]++
}

// rarest returns the first of the candidates that has had the fewest kills at a moment.
func (k Kills) rarest(at Moment, candidates []string) string {
	return slices.MinFunc(candidates, func(a, b string) int { return k[at][a] - k[at][b] })
}

// String returns a line for each moment.
func (k Kills) String() string {
	var lines []string
	for at, counts := range k {
		lines = append(lines, fmt.Sprintf("  %-28s %-12s command %d, leader %d, agent %d",
			at.Operation, at.Stage, counts[theCommand], counts[theLeader], counts[theAgent]))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// kill kills the command, the leader or the plain agent. They take turns at each moment. The other agents are child processes of the
// servers, and stop gracefully when those are killed.
func (r *run) kill(ctx context.Context, at Moment, command *background) {
	candidates := slices.Clone(victims)
	r.random.Shuffle(len(candidates), func(i, j int) { candidates[i], candidates[j] = candidates[j], candidates[i] })
	victim := r.report.Kills.rarest(at, candidates)
	r.report.Kills.add(at, victim)
	r.say("kill -9 the %s at the stage %q", victim, at.Stage)
	host := r.plainMachine().host
	switch victim {
	case theCommand:
		command.signal(syscall.SIGKILL)
		<-command.done
		return
	case theLeader:
		host = r.leader(ctx)
	}
	r.must(r.cluster.Local.KillProcess(ctx, host))
	command.signal(syscall.SIGCONT)
	harness.Sleep(ctx, time.Duration(r.random.IntN(3000))*time.Millisecond)
	r.awaitMachines(ctx)
}

// runWithKill runs a command that has no stages, with one kill within the window. It returns what the command has printed.
func (r *run) runWithKill(ctx context.Context, operation string, window time.Duration, args ...string) string {
	command := r.start(ctx, timeout, args...)
	select {
	case <-command.done:
	case <-time.After(time.Duration(r.random.Int64N(int64(window)))):
		command.signal(syscall.SIGSTOP)
		r.kill(ctx, Moment{operation, starting}, command)
	}
	out, _ := r.wait(command) // the caller repeats it
	return out
}

// operation is a command that passes through stages, and resumes when it is repeated.
type operation struct {
	name string
	args []string
	// The stage can change only when an object of this resource does. namespace is empty for a resource without namespaces.
	resource  schema.GroupVersionResource
	namespace string
	// stage reads the present stage from the cluster.
	stage func(context.Context) stage
	// beforeRepeat is called after the command has failed or was killed. It may be nil.
	beforeRepeat func(context.Context)
}

// runWithKills repeats a command until its operation has finished, and kills a process once at each stage. It returns what the last
// command has printed.
func (r *run) runWithKills(ctx context.Context, op operation) (out string, ok bool) {
	ctx, cancel := context.WithCancel(ctx)
	var watches sync.WaitGroup
	defer watches.Wait()
	defer cancel()
	trap := &trap{seen: map[string]bool{}, sprung: make(chan struct{}, 1)}
	noLog := slog.New(slog.DiscardHandler)
	for _, server := range r.cluster.Servers() { // one of them may be killed
		cache := client.NewCache[metav1.PartialObjectMetadata](r.cluster.At(server.Name), op.resource, "", func() {}, noLog)
		cache.Namespace = op.namespace
		cache.Observe(trap.observe)
		watches.Go(func() { cache.Run(ctx) })
		client.AwaitAll(ctx, cache.Synced())
	}

	passed := map[stage]bool{finished: true}
	lastKill := time.Now()
	for ctx.Err() == nil {
		command := r.start(ctx, 3*timeout, op.args...)
		trap.set(command)
		if r.killAtEachStage(ctx, op, command, trap, passed) {
			lastKill = time.Now()
		}
		out, err := r.wait(command)
		if err == nil || op.stage(ctx) == finished {
			return out, ctx.Err() == nil
		}
		if time.Since(lastKill) > r.Settle {
			r.record(ctx, judge.Violation{Kind: judge.Stuck, Subject: "holt " + strings.Join(op.args, " "), Evidence: out})
			break
		}
		harness.Sleep(ctx, time.Second)
		if op.beforeRepeat != nil {
			op.beforeRepeat(ctx)
		}
	}
	return "", false
}

// killAtEachStage returns when the command has exited, and reports whether it has killed anything. It skips the stages in passed,
// and adds the others.
func (r *run) killAtEachStage(ctx context.Context, op operation, command *background, trap *trap, passed map[stage]bool) (killed bool) {
	for !command.hasExited() {
		command.signal(syscall.SIGSTOP)
		at := Moment{op.name, op.stage(ctx)}
		if passed[at.Stage] {
			trap.resume(command, nil)
			continue
		}
		passed[at.Stage] = true
		// If the command has outrun the kill at this stage before, the next kill comes at once.
		if window := killWindows[at.Stage]; window > 0 && !r.outrun[at] {
			trap.resume(command, time.After(time.Duration(r.random.Int64N(int64(window)))))
			command.signal(syscall.SIGSTOP)
			if command.hasExited() || op.stage(ctx) != at.Stage {
				r.outrun[at] = true
				continue
			}
		}
		delete(r.outrun, at)
		r.kill(ctx, at, command)
		killed = true
	}
	return killed
}

// trap stops a command with SIGSTOP as soon as a watch shows a change, so that even the shortest stage gets its kill.
type trap struct {
	mu      sync.Mutex
	command *background
	// seen has the changes that a watch has shown. Each server shows each of them.
	seen   map[string]bool
	sprung chan struct{}
}

func (t *trap) set(command *background) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.command = command
}

func (t *trap) observe(old, now *metav1.PartialObjectMetadata) {
	var change string
	if now != nil {
		change = now.ResourceVersion
	} else {
		change = string(old.UID)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.seen[change] {
		return
	}
	t.seen[change] = true
	if t.command == nil {
		return
	}
	t.command.signal(syscall.SIGSTOP)
	select {
	case t.sprung <- struct{}{}:
	default:
	}
}

// resume lets the command run until the next change, its exit, or the limit, which may be nil.
func (t *trap) resume(command *background, limit <-chan time.Time) {
	t.mu.Lock()
	if len(t.sprung) == 0 { // otherwise there is a change that the caller may not have seen
		command.signal(syscall.SIGCONT)
	}
	t.mu.Unlock()
	select {
	case <-t.sprung:
	case <-command.done:
	case <-limit:
	}
}
