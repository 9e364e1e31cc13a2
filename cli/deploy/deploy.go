package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/push"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/terminal"
)

const (
	// manager is the field manager of everything that the files say.
	manager = "holt-deploy"
	// stateManager is the field manager that stops, starts and restarts workloads.
	stateManager = "holt-project"
)

// adoptedManagers are the field managers of kubectl rollout undo and kubectl apply. A deploy takes over their fields, which
// would otherwise stay on an object after they were removed from the files.
var adoptedManagers = []string{"kubectl", "kubectl-client-side-apply"}

type object = *unstructured.Unstructured

// Options configure a deploy.
type Options struct {
	API *client.Client
	// Namespace is the namespace of the kubeconfig's current context.
	Namespace string
	// Engine is docker, podman or buildah. Empty means the first that works.
	Engine string
	// DryRun builds nothing, and stops after the plan.
	DryRun bool
	// Confirm, unless nil, is called after the plan. If it returns an error, the deploy stops.
	Confirm func() error
	// ConfirmDiscard is called if the deploy would delete data that a container keeps in its image's VOLUME. Nil rejects that.
	ConfirmDiscard func() error
	// Services limits the deploy of a Compose project to these services. Nothing is pruned then.
	Services []string
	// Update pins each image from a registry to the digest that its tag has now.
	Update bool
	// Timeout limits each wait. Patience is how long an object may keep showing an error before the deploy fails.
	Timeout, Patience time.Duration
	// Diagnose returns what holt why reports about an object.
	Diagnose func(ctx context.Context, c *client.Client, kind, namespace, name string) (holtapi.Diagnosis, error)
	// Kubeconfig and Context, unless empty, are passed to the commands that are suggested to the user.
	Kubeconfig, Context string
	// Progress gets the output of builds and pushes, and Out gets everything else.
	Out, Progress io.Writer
}

// run holds the state of one deploy.
type run struct {
	Options
	project *Project
	cluster *apply.Applier
	pusher  *push.Pusher
	record  *record
	history *history

	// selected has the names of the services to deploy. It is nil for the whole project.
	selected sets.Set[string]
	// target is the release that a rollback restores. It is nil for a deploy.
	target *release
	builds []*build
	stages [][]object
	// releaseSecrets have the values that convertReleases has taken out of the saved releases.
	releaseSecrets map[key]object
	// live has the objects as they were before the deploy, and stored has the workloads as this run last wrote them.
	live, stored map[key]object
	// tasks are the Deployments that may turn out to run only once, and finished marks those that have.
	tasks    map[key]object
	finished map[key]bool
	// skippedBackOff marks the services whose crashed pods this run has recreated.
	skippedBackOff map[key]bool
	// rerunReasons says why an unchanged Job or task runs again.
	rerunReasons map[key]string
	// backends has compose.BackendsAnnotation for all objects in the files, including those that a partial deploy leaves out.
	backends map[key]string
	// claims has the PVCs of those objects, by name. plannedVolumes has the VOLUMEs that the plan has found in their images.
	claims         map[string][]key
	plannedVolumes map[string][]string
	// changed has the objects that the plan creates or changes, as key.String formats them.
	changed sets.Set[string]
	// onlyStarts is set if the run starts what is deployed, and applies nothing.
	onlyStarts bool
	// hasBegun is set once the deploy may have changed the project's objects.
	hasBegun bool
	// created lists the objects that do not exist in the cluster yet.
	created []object
	// replaced holds the live objects that must be deleted before their new version can be applied.
	replaced map[key]object
	// skipped marks the existing Namespaces that the deploy leaves untouched.
	skipped   map[key]bool
	leftovers []leftover
	// held names the workloads whose own spec keeps them from finishing their rollouts.
	held []string
}

func newRun(p *Project, o Options) *run {
	r := &run{
		Options:  o,
		project:  p,
		cluster:  apply.New(o.API, manager),
		pusher:   push.New(o.API, o.Progress),
		live:     map[key]object{},
		stored:   map[key]object{},
		replaced: map[key]object{},
		skipped:  map[key]bool{},
		tasks:    map[key]object{},
		finished: map[key]bool{},
	}
	r.skippedBackOff = map[key]bool{}
	r.rerunReasons = map[key]string{}
	r.plannedVolumes = map[string][]string{}
	r.releaseSecrets = map[key]object{}
	r.cluster.Adopt = adoptedManagers
	return r
}

// Run deploys the project.
func Run(ctx context.Context, p *Project, o Options) error {
	if p.preview && !o.DryRun {
		return errors.New("a project that was loaded as a preview cannot be deployed")
	}
	r := newRun(p, o)
	// closeImages ignores errors, which at worst leave temporary files behind.
	defer r.closeImages()

	// These steps do not change the cluster.
	err := runSteps(ctx, r.selectServices, r.readKey, r.choosePlatforms, r.linkBuilds, r.buildImages, r.render, r.readRecord, r.readReleases,
		r.inspectImages, r.pinImages)
	// The notes come only now, because they depend on the images. They may also explain an error.
	for _, note := range p.Notes {
		fmt.Fprintln(o.Progress, "Note:", note)
	}
	if err == nil {
		err = runSteps(ctx, r.convertReleases, r.compare, r.findLeftovers, r.warnOfUnknownNodes, r.showPlan, r.checkVolumes)
	}
	if err != nil && ctx.Err() != nil {
		return errors.New("the deploy was interrupted before it changed anything")
	}
	if err != nil {
		return err
	}
	return r.carryOut(ctx)
}

// carryOut asks for confirmation of the plan, and then changes the cluster.
func (r *run) carryOut(ctx context.Context) error {
	if r.DryRun {
		r.say("Nothing was changed.")
		return nil
	}
	if err := r.confirm(); err != nil {
		return err
	}
	changesNothing := r.changed.Len() == 0 && len(r.toPrune()) == 0
	err := r.applyNamespaces(ctx)
	if err == nil {
		// Pruning comes last, so that a failed deploy leaves the objects of the old version in place.
		err = r.whileLocked(ctx, r.begin, r.pushImages, r.applyStages, r.freeAddresses, r.awaitAddresses, r.verifyAll,
			r.checkPlannedVolumes, r.prune, r.saveRelease)
	}
	if err != nil && ctx.Err() != nil {
		r.warnOfUnwatchedTasks()
		return errors.New("the deploy was interrupted, but its rollouts continue: run the command again to finish it")
	}
	if err != nil {
		r.suggestRollback()
		return err
	}
	r.printResult(changesNothing)
	// printURLs prints its own errors, which do not fail the deploy.
	r.printURLs(ctx)
	r.warnOfBrokenPaths(ctx)
	return nil
}

func (r *run) confirm() error {
	if r.Confirm == nil {
		return nil
	}
	return r.Confirm()
}

func (r *run) printResult(changedNothing bool) {
	switch {
	case len(r.held) > 0:
		r.say("The project %s is applied, but not fully rolled out in %s.", r.project.name, strings.Join(r.held, ", "))
	case r.target != nil && changedNothing:
		r.say("No service has changed, because the project %s differed from that deploy only in what a rollback leaves alone, "+
			"such as Jobs and PVCs. Another rollback goes back one more.", r.project.name)
	case r.target != nil:
		r.say("The project %s is rolled back. Your files are unchanged, so the next deploy applies them again.", r.project.name)
	case r.selected != nil:
		r.say("These services of the project %s are deployed: %s.", r.project.name, strings.Join(sets.List(r.selected), ", "))
	default:
		r.say("The project %s is deployed.", r.project.name)
	}
}

// runSteps runs the steps in order, and stops at the first error.
func runSteps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// say prints one line, without any control characters that a terminal would act on.
func (r *run) say(format string, args ...any) {
	fmt.Fprintln(r.Out, terminal.Plain(fmt.Sprintf(format, args...)))
}

func (r *run) objects() []object { return slices.Concat(r.stages...) }

// applyNamespaces comes first, because the lock, the images and all other objects need them.
func (r *run) applyNamespaces(ctx context.Context) error {
	for _, u := range r.objects() {
		if kindOf(u) == apply.Namespace {
			if err := r.applyObject(ctx, u); err != nil {
				return err
			}
		}
	}
	return nil
}

// begin saves the record. It must list an object's kind and namespace before the object is applied, or a later deploy could not
// find the object to prune it.
func (r *run) begin(ctx context.Context) error {
	for _, u := range slices.AppendSeq(r.objects(), maps.Values(r.releaseSecrets)) {
		r.record.add(u)
	}
	if err := r.saveRecord(ctx); err != nil {
		return err
	}
	// The Secrets must exist before markUnfinished saves the releases that refer to them, or an interruption would lose their values.
	for _, secret := range r.releaseSecrets {
		if err := r.cluster.Apply(ctx, secret); err != nil {
			return err
		}
	}
	r.hasBegun = true
	return r.markUnfinished(ctx)
}

func (r *run) applyStages(ctx context.Context) error {
	for _, stage := range r.stages {
		for _, u := range stage {
			if err := r.applyObject(ctx, u); err != nil {
				return err
			}
		}
		// Continue even if the wait fails, because other workloads may have become ready. Their proxies must find them, and the
		// record notes their revisions.
		waitErr := r.awaitWorkloads(ctx, stage)
		proxyErr := r.refreshProxies(ctx, stage)
		saveErr := r.saveRecord(ctx)
		if err := errors.Join(waitErr, proxyErr, saveErr); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) applyObject(ctx context.Context, u object) error {
	k := keyOf(u)
	if r.skipped[k] {
		return nil
	}
	if err := r.supersede(ctx, u); err != nil {
		return err
	}
	if old := r.replaced[k]; old != nil {
		if err := r.remove(ctx, old); err != nil {
			return fmt.Errorf("%s cannot be replaced: %w", apply.Name(u), err)
		}
	}
	// A task that is restored as finished must be stopped before it gets its old template, or it would run again.
	if r.finished[k] && !hasFinished(r.live[k]) {
		if err := r.markFinished(ctx, u); err != nil {
			return err
		}
	}
	stored, err := r.cluster.Store(ctx, r.withoutRerun(u))
	if err == nil && r.startsComposeJob(u) {
		return r.noteJobStart(ctx, u)
	}
	if err != nil || !isStoppable(u) {
		return err
	}
	r.stored[k] = stored
	if err := r.retryIfRejected(ctx, stored); err != nil {
		return err
	}
	// The new template is stored by now, so the old version does not start again.
	if patch := r.resumption(u); patch != nil {
		return r.patch(ctx, u, patch)
	}
	return nil
}

// patch changes fields that the project's files do not set, in a way that later deploys leave alone.
func (r *run) patch(ctx context.Context, u object, patch map[string]any) error {
	stored, err := r.cluster.Merge(ctx, u, stateManager, patch)
	if err == nil && r.stored[keyOf(u)] != nil {
		r.stored[keyOf(u)] = stored
	}
	return err
}

// remove deletes an object and waits until it and its pods are gone, so that a Job never runs alongside its replacement.
func (r *run) remove(ctx context.Context, old object) error {
	if err := r.cluster.Delete(ctx, old, metav1.DeletePropagationForeground); err != nil {
		return err
	}
	return r.awaitDeletion(ctx, old)
}

func (r *run) awaitDeletion(ctx context.Context, old object) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	for {
		live, err := r.cluster.Get(ctx, old)
		if err != nil {
			return err
		}
		if live == nil || live.GetUID() != old.GetUID() {
			return nil
		}
		if !sleep.For(ctx, pollInterval) { // after the timeout, or an interruption
			return errors.New("it is still being deleted: check its finalizers and its pods")
		}
	}
}
