package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/push"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/terminal"
)

// manager is the field manager of all writes.
const manager = "holt-deploy"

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
	// Timeout limits each wait. Patience is how long an object may keep showing an error before the deploy fails.
	Timeout, Patience time.Duration
	// Diagnose returns what holt why reports about an object.
	Diagnose func(ctx context.Context, c *client.Client, kind, namespace, name string) (whyapi.Diagnosis, error)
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

	builds []*build
	stages [][]object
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

// Run deploys the project.
func Run(ctx context.Context, p *Project, o Options) error {
	if p.preview && !o.DryRun {
		return errors.New("a project that was loaded as a preview cannot be deployed")
	}
	r := &run{
		Options:  o,
		project:  p,
		cluster:  apply.New(o.API, manager),
		pusher:   push.New(o.API, o.Progress),
		replaced: map[key]object{},
		skipped:  map[key]bool{},
	}
	r.cluster.Adopt = adoptedManagers
	// closeImages ignores errors, which at worst leave temporary files behind.
	defer r.closeImages()

	// These steps do not change the cluster.
	err := runSteps(ctx, r.readKey, r.choosePlatforms, r.linkBuilds, r.buildImages, r.render, r.pinImages,
		r.warnOfUnkeptVolumes, r.readRecord, r.compare, r.findLeftovers, r.showPlan)
	if err != nil && ctx.Err() != nil {
		return errors.New("the deploy was interrupted before it changed anything")
	}
	if err != nil {
		return err
	}
	if o.DryRun {
		r.say("Nothing was changed.")
		return nil
	}
	if o.Confirm != nil {
		if err := o.Confirm(); err != nil {
			return err
		}
	}

	// Pruning comes last, so that a failed deploy leaves the objects of the old version in place.
	err = runSteps(ctx, r.begin, r.pushImages, r.applyStages, r.freeAddresses, r.awaitAddresses, r.prune)
	if err != nil && ctx.Err() != nil {
		return errors.New("the deploy was interrupted, but its rollouts continue: run the command again to finish it")
	}
	if err != nil {
		return err
	}
	r.printResult()
	// printURLs prints its own errors, which do not fail the deploy.
	r.printURLs(ctx)
	return nil
}

func (r *run) printResult() {
	if len(r.held) > 0 {
		r.say("The project %s is applied, but not fully rolled out in %s.", r.project.name, strings.Join(r.held, ", "))
		return
	}
	r.say("The project %s is deployed.", r.project.name)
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

// begin applies the Namespaces, which images and other objects need, and then saves the record. The record must list an
// object's kind and namespace before the object is applied, or a later deploy could not find the object to prune it.
func (r *run) begin(ctx context.Context) error {
	for _, u := range r.objects() {
		r.record.add(u)
		if kindOf(u) == apply.Namespace {
			if err := r.applyObject(ctx, u); err != nil {
				return err
			}
		}
	}
	return r.saveRecord(ctx)
}

func (r *run) applyStages(ctx context.Context) error {
	for _, stage := range r.stages {
		for _, u := range stage {
			if err := r.applyObject(ctx, u); err != nil {
				return err
			}
		}
		// Save the record even if the wait fails, because it notes the revisions that did become ready.
		waitErr := r.awaitWorkloads(ctx, stage)
		saveErr := r.saveRecord(ctx)
		if err := errors.Join(waitErr, saveErr); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) applyObject(ctx context.Context, u object) error {
	if r.skipped[keyOf(u)] {
		return nil
	}
	if old := r.replaced[keyOf(u)]; old != nil {
		if err := r.remove(ctx, old); err != nil {
			return fmt.Errorf("%s cannot be replaced: %w", apply.Name(u), err)
		}
	}
	return r.cluster.Apply(ctx, u)
}

// remove deletes an object and waits until it and its pods are gone, so that a Job never runs alongside its replacement.
func (r *run) remove(ctx context.Context, old object) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	if err := r.cluster.Delete(ctx, old, metav1.DeletePropagationForeground); err != nil {
		return err
	}
	// sleep.For returns false after the timeout or an interruption, which leads to the error below.
	for sleep.For(ctx, pollInterval) {
		live, err := r.cluster.Get(ctx, old)
		if err != nil {
			return err
		}
		if live == nil || live.GetUID() != old.GetUID() {
			return nil
		}
	}
	return errors.New("it is still being deleted: check its finalizers and its pods")
}
