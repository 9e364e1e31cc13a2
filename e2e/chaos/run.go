package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	// servers is the number of hosts that are server and agent both. One more host is the worker.
	servers = 3
	// patience bounds each wait. It is generous, because test machines are busy, but below a patient pod's 300 s.
	patience = 4 * time.Minute
	// calm follows each heal, so that a late reaction to a fault counts for that fault's step.
	calm = 3 * time.Second
	// probePause keeps a wait from loading the cluster.
	probePause = 400 * time.Millisecond
	// eventDelay is how long an Event may take to reach the API after a heal.
	eventDelay = 15 * time.Second
)

// run is a chaos run on one cluster.
type run struct {
	out       io.Writer
	cluster   *harness.Cluster
	observer  *observer
	injector  *injector
	workloads *workloads
	rows, api *writer
	// backups is nil if the binary cannot back up volumes.
	backups *backups

	// healed is when the faults of the last step ended.
	healed time.Time
	// pods are those at the end of the last step.
	pods       []judge.Pod
	violations []string
}

// suffer makes faults for as long as the settings say. It goes on after a violation, unless writes are lost or the cluster
// does not recover.
func suffer(ctx context.Context, c *harness.Cluster, s settings, folder string, out io.Writer) error {
	r := &run{out: out, cluster: c, observer: &observer{local: c.Local, hosts: names(hostsOf(c))}}
	r.workloads = &workloads{cluster: c, observer: r.observer, desired: maps.Clone(replicas), deleted: map[string]bool{}}
	r.rows = rowWriter(r.workloads)
	r.api = apiWriter(c)
	if s.volumeBackups {
		r.backups = &backups{cluster: c, dir: filepath.Join(folder, backupsDir), taken: map[string]time.Time{}}
	}
	var observing sync.WaitGroup
	defer observing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	observing.Go(func() { r.observer.run(ctx) })

	err := r.prepare(ctx, s.seed, folder)
	prepared := time.Now()
	steps := 0
	for end := time.Now().Add(s.length); err == nil && time.Now().Before(end); {
		steps++
		err = r.step(ctx, steps, s.schedule.next())
	}
	if err == nil && r.backups != nil {
		err = r.verifyBackups(ctx, prepared)
	}
	if err == nil && len(r.violations) == 0 { // otherwise the objects and their Events are evidence
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		err = r.workloads.remove(ctx)
	}
	r.say("%d steps, %d rows and %d API writes acknowledged", steps, len(r.rows.writes.Acked), len(r.api.writes.Acked))
	if len(r.violations) > 0 {
		err = errors.Join(fmt.Errorf("%d violations:\n%s", len(r.violations), strings.Join(r.violations, "\n")), err)
	}
	return err
}

func (r *run) say(format string, args ...any) {
	fmt.Fprintln(r.out, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// prepare starts the workloads. The database is on the worker for odd seeds, where its disk suffers too.
func (r *run) prepare(ctx context.Context, seed uint64, folder string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if r.injector, err = newInjector(ctx, r.cluster, folder); err != nil {
		return err
	}
	if _, err := r.cluster.AwaitSameState(ctx); err != nil {
		return err
	}
	if r.backups != nil {
		if err := r.backups.exportKeys(ctx); err != nil {
			return err
		}
	}
	host := r.observer.hosts[servers]
	if seed%2 == 0 {
		host = r.observer.hosts[seed/2%servers]
	}
	r.say("the database is on %s", host)
	if err := r.workloads.deploy(ctx, folder, host); err != nil {
		return err
	}
	start := r.newStep()
	if r.pods, err = r.settle(ctx, start); err != nil {
		return err
	}
	if err := r.observer.report(start); err != nil || len(start.Exits) > 0 {
		return errors.Join(err, fmt.Errorf("the start has failed; these hosts have ended: %v", start.Exits))
	}
	return nil
}

func (r *run) newStep() *judge.Step {
	return &judge.Step{Servers: names(r.cluster.Servers()), Before: r.pods, Deleted: r.workloads.deleted, Exits: map[string]string{}}
}

// step makes one step's faults while the clients work, waits until the cluster has recovered, and judges.
func (r *run) step(ctx context.Context, number int, plans []plan) error {
	begun := time.Now()
	step := r.newStep()
	leader, err := r.ready(ctx, step, plans)
	if err != nil {
		return fmt.Errorf("before step %d: %w", number, err)
	}
	marked, err := markFiles(r.observer.running())
	if err != nil {
		return fmt.Errorf("before step %d: %w", number, err)
	}
	for _, p := range plans {
		what := p.kind.name
		if p.kind.undo != nil {
			what = fmt.Sprintf("%s of %v for %s, after %s", what, r.injector.targets(p, leader), p.hold, p.after)
		}
		for _, again := range p.relapses {
			what += fmt.Sprintf(", %s later for %s", again.after, again.hold)
		}
		r.say("step %d: %s; %s leads", number, what, leader)
	}
	stop := startClients(ctx, r.workloads, r.rows, r.api)
	harness.Sleep(ctx, time.Second) // the Job's pods start
	step.Faults, err = r.injector.strike(ctx, plans, leader)
	r.healed = time.Now()
	if err == nil {
		harness.Sleep(ctx, calm)
		r.pods, err = r.settle(ctx, step)
	}
	if err == nil {
		step.FilesLost, err = lostFiles(r.observer.running(), marked)
	}
	took := time.Since(r.healed)
	site, breaches := stop()
	step.After = r.pods
	step.SiteFailures = site.Failures
	step.Breaches = breaches
	if err == nil {
		err = r.judge(ctx, number, step, begun)
	}
	if err != nil {
		return fmt.Errorf("step %d %v: %w", number, step.Faults, err)
	}
	r.say("step %d: well after %s; %d of %d requests to the site failed%s", number, took.Round(time.Second), site.Failed, site.Sent, ends(step))
	return nil
}

// ready spreads the pods again, starts the step's Job, and names the leader.
func (r *run) ready(ctx context.Context, step *judge.Step, plans []plan) (leader string, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	changed, err := r.workloads.tidy(ctx, r.pods)
	if err == nil && changed {
		// The judge would take the new pods for stand-ins unless they are in Before.
		step.Before, err = r.settle(ctx, step)
	}
	// The table promises nothing for the restore of a backup that has other pods.
	if err == nil && plans[0].kind.name != restoreKind {
		err = r.workloads.startJob(ctx)
	}
	if err != nil {
		return "", err
	}
	return r.cluster.Leader(ctx)
}

// settle waits until actual equals desired, and returns the pods.
func (r *run) settle(ctx context.Context, step *judge.Step) (pods []judge.Pod, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err = harness.Await(ctx, "actual equals desired", func(ctx context.Context) (err error) {
		err = r.injector.revive(ctx, step)
		if err == nil {
			pods, err = r.workloads.check(ctx)
		}
		if err != nil {
			harness.Sleep(ctx, probePause)
		}
		return err
	})
	return pods, err
}

// judge records the step's violations. It returns an error if the stores have lost writes or differ, or if a backup
// is damaged.
func (r *run) judge(ctx context.Context, number int, step *judge.Step, begun time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := r.observer.report(step); err != nil {
		return err
	}
	violations := step.Violations()
	// Only Events can still change the verdict.
	for end := time.Now().Add(eventDelay); len(violations) > 0 && time.Now().Before(end) && harness.Sleep(ctx, probePause); {
		if events, err := r.workloads.fencedEvents(ctx, begun); err == nil {
			step.FencedEvents = events
			violations = step.Violations()
		}
	}
	for _, violation := range violations {
		r.say("step %d: VIOLATION: %s", number, violation)
		r.violations = append(r.violations, fmt.Sprintf("step %d %v: %s", number, step.Faults, violation))
	}
	r.api.writes.Restores = r.injector.restores
	_, err := r.cluster.AwaitSameState(ctx)
	if err == nil && r.backups != nil {
		err = r.backups.check(ctx)
	}
	return errors.Join(err, r.rows.verify(ctx), r.api.verify(ctx))
}

// ends tells which containers a step's faults have cost.
func ends(step *judge.Step) (text string) {
	for _, c := range step.Containers {
		if !c.Ended.IsZero() && c.Pod.Class != judge.Job && !step.Deleted[c.Pod.UID] {
			text += fmt.Sprintf("; %s ended on %s", c.Pod.Name, c.Pod.Node)
		}
	}
	return text
}
