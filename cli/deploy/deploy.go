package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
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

// adopted are the field managers of kubectl rollout undo and kubectl apply. Their fields would otherwise outlive the files.
var adopted = []string{"kubectl", "kubectl-client-side-apply"}

type object = *unstructured.Unstructured

// Options say how a project is deployed.
type Options struct {
	API *client.Client
	// Namespace is that of the kubeconfig's context.
	Namespace string
	// Engine is docker, podman or buildah. Empty means the first that works.
	Engine string
	// DryRun builds nothing, and stops after the plan.
	DryRun bool
	// Confirm, unless nil, is called after the plan. Its error ends the deploy.
	Confirm func() error
	// Timeout bounds each wait. Patience is how long an object may be faulty.
	Timeout, Patience time.Duration
	// Diagnose is holt why.
	Diagnose func(ctx context.Context, c *client.Client, kind, namespace, name string) (whyapi.Diagnosis, error)
	// Kubeconfig and Context, unless empty, are passed to the commands that are printed.
	Kubeconfig, Context string
	// Progress gets the output of builds and pushes, and Out all else.
	Out, Progress io.Writer
}

// run is one deploy.
type run struct {
	Options
	project *Project
	cluster *apply.Applier
	pusher  *push.Pusher
	record  *record

	builds []*build
	stages [][]object
	// created has the objects that the cluster lacks.
	created []object
	// replaced has the stored objects that must be deleted before their apply.
	replaced map[key]object
	// skipped has the stored Namespaces that are not applied.
	skipped   map[key]bool
	leftovers []leftover
}

// Run deploys the project.
func Run(ctx context.Context, p *Project, o Options) error {
	r := &run{Options: o, project: p, cluster: apply.New(o.API, manager), pusher: push.New(o.API, o.Progress),
		replaced: map[key]object{}, skipped: map[key]bool{}}
	r.cluster.Adopt = adopted
	defer r.closeImages()
	err := inTurn(ctx, r.readKey, r.choosePlatforms, r.buildImages, r.render, r.pinImages, r.readRecord, r.compare, r.findLeftovers, r.showPlan)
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
	err = inTurn(ctx, r.begin, r.pushImages, r.applyStages, r.freeAddresses, r.awaitAddresses, r.prune)
	if err != nil && ctx.Err() != nil {
		return errors.New("the deploy is interrupted, and its rollouts go on: run the command again to finish it")
	}
	if err == nil {
		r.say("The project %s is deployed.", p.name)
		r.printURLs(ctx)
	}
	return err
}

func inTurn(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// say prints one line, which cannot control a terminal.
func (r *run) say(format string, args ...any) {
	fmt.Fprintln(r.Out, terminal.Plain(fmt.Sprintf(format, args...)))
}

func (r *run) objects() []object { return slices.Concat(r.stages...) }

// begin writes the Namespaces and the record, which images and all other objects need first.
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
		if err := errors.Join(r.awaitWorkloads(ctx, stage), r.saveRecord(ctx)); err != nil {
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

// remove waits until an object and its pods are gone, so that a Job never runs beside its successor.
func (r *run) remove(ctx context.Context, old object) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	if err := r.cluster.Delete(ctx, old, metav1.DeletePropagationForeground); err != nil {
		return err
	}
	for sleep.For(ctx, pollInterval) {
		if live, err := r.cluster.Get(ctx, old); live == nil || live.GetUID() != old.GetUID() {
			return err
		}
	}
	return errors.New("its deletion does not finish: look at its finalizers and its pods")
}
