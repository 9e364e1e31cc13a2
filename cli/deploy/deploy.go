package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/imagebuild"
	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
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
	// Details prints every object and field of the plan, instead of one line for each service.
	Details bool
	// Confirm, unless nil, is called after the plan. If it returns an error, the deploy stops.
	Confirm func() error
	// ConfirmDiscard is called if the deploy would delete data that a container keeps in its image's VOLUME. Nil rejects that.
	ConfirmDiscard func() error
	// Services limits the deploy of a Compose project to these services. Nothing is pruned then.
	Services []string
	// Update pins each image from a registry to the digest that its tag has now.
	Update bool
	// NoGuard accepts the release without trials, and without checking the sites.
	NoGuard bool
	// EmptyVolumes allows new PVCs in place of deleted ones whose data is in the trash.
	EmptyVolumes bool
	// Safeguard, unless nil, takes a recovery point before a step that may change data for good.
	Safeguard *volume.Safeguard
	// Timeout limits each wait. Patience is how long an object may keep showing an error before the deploy fails.
	Timeout, Patience time.Duration
	// Diagnose returns what holt why reports about an object.
	Diagnose func(ctx context.Context, c *client.Client, kind, namespace, name string) (holtapi.Diagnosis, error)
	// Kubeconfig and Context, unless empty, are passed to the commands that are suggested to the user.
	Kubeconfig, Context string
	// Progress gets the output of builds and pushes, and Out gets everything else.
	Out, Progress io.Writer
}

// say prints one line, without any control characters that a terminal would act on.
func (o Options) say(format string, args ...any) {
	fmt.Fprintln(o.Out, terminal.Plain(fmt.Sprintf(format, args...)))
}

func (o Options) sayAll(lines []string) {
	for _, line := range lines {
		o.say("%s", line)
	}
}

// confirm follows a plan, and reports whether to carry it out.
func (o Options) confirm() (bool, error) {
	switch {
	case o.DryRun:
		o.say("Nothing was changed.")
		return false, nil
	case o.Confirm == nil:
		return true, nil
	}
	err := o.Confirm()
	return err == nil, err
}

// Run deploys the project.
func Run(ctx context.Context, files *Project, o Options) error {
	if files.source.Preview && !o.DryRun {
		return errors.New("a project that was loaded as a preview cannot be deployed")
	}
	if files.reader == nil {
		files.reader = newReader(o.API)
	}
	d := newDeployed(files.name, files.reader, o)
	r := &renderer{Deployed: d, files: files, version: &version{dir: files.dir, isNamed: files.source.Name != ""}}
	r.version.isUnguarded = o.NoGuard
	r.builder = &imagebuild.Builder{Project: files.compose, Pusher: d.images.Pusher, Engine: o.Engine, DryRun: o.DryRun,
		Allow: files.source.Allow, Say: o.say, Progress: o.Progress}
	r.builtAs = r.builder.ResultFor
	defer r.builder.Close()

	err := r.render(ctx)
	// The notes come only now, because they depend on the images. They may also explain an error.
	for _, note := range files.Notes {
		fmt.Fprintln(o.Progress, "Note:", note)
	}
	var p *planner
	if err == nil {
		p, err = d.makePlan(ctx, r.version)
	}
	if err != nil && ctx.Err() != nil {
		return errors.New("the deploy was interrupted before it changed anything")
	}
	if err != nil {
		return err
	}
	return d.carryOut(ctx, p, r.builder.Push)
}

// carryOut asks for confirmation of a deploy's or a rollback's plan, and then changes the cluster. push is nil for a rollback.
func (d *Deployed) carryOut(ctx context.Context, p *planner, push func(context.Context) error) error {
	if proceed, err := d.confirm(); !proceed {
		return err
	}
	undoCommands, err := d.takeRecoveryPoints(ctx, p)
	if err != nil {
		return err
	}
	e := d.newExecutor(&p.plan, "deploy again")
	if p.rollback != nil {
		e.next = "roll back again"
	}
	hasBegun := false
	begin := func(ctx context.Context) error {
		err := d.begin(ctx, p)
		hasBegun = err == nil
		return err
	}
	scope := p.siteScope()
	measuring, stopMeasuring := context.WithCancel(ctx)
	defer stopMeasuring()
	saveBaseline := d.startBaseline(measuring, p, scope)
	rollOut := func(ctx context.Context) error { return e.rollOut(ctx, p, scope) }
	checkVolumes := func(ctx context.Context) error { return d.checkPlannedVolumes(ctx, p.objects(), p.plannedVolumes) }
	retire := func(ctx context.Context) error { return e.retire(ctx, p, scope) }
	finish := func(ctx context.Context) error { return d.saveRelease(ctx, p, len(e.held) == 0) }
	err = e.applyNamespaces(ctx)
	if err == nil {
		// Pruning comes last, so that a failed deploy leaves the objects of the old version in place.
		err = d.whileLocked(ctx, &p.plan, begin, push, saveBaseline, rollOut, checkVolumes, retire, e.prune, finish)
	}
	_, isRejection := errors.AsType[rejection](err)
	if err != nil && ctx.Err() != nil && !isRejection && !errors.Is(err, errUnchecked) {
		return fmt.Errorf("the rollouts continue despite the interruption, and the sites are unchecked: run the command again to finish them, "+
			"or go back with: %s", d.projectCommand("rollback"))
	}
	if err != nil {
		othersMayBeNewer := p.followsAbandoned && p.selection != nil
		if e.isReverted && !othersMayBeNewer {
			d.say("The guarded services are on release %d, and your files are unchanged.", d.history.Releases[0].Number)
		} else if hasBegun && p.rollback == nil && len(d.history.Releases) > 0 && len(d.history.Unfinished) > 0 {
			d.say("To bring the whole project back to its last good deploy, run: %s", d.projectCommand("rollback"))
		}
		if slices.ContainsFunc(e.reached, func(s *step) bool { return s.endangersData(p.live) }) {
			for _, command := range undoCommands {
				d.say("To bring the data back too, as it was before this deploy, run: %s", command)
			}
		}
		return err
	}
	d.say("%s", p.result(e.held))
	d.printURLs(ctx, p.objects())
	return nil
}

// rollOut applies a plan's stages and judges the result. It takes back a release that is rejected, or that fails and harms the sites.
func (e *executor) rollOut(ctx context.Context, p *planner, scope siteScope) error {
	checkSites := func(ctx context.Context) error { return e.checkSites(ctx, p, scope) }
	err := runSteps(ctx, e.runStages, e.freeAddresses, checkSites, e.awaitAddresses, e.verifyAll)
	err = e.rejectIfSitesAreWorse(ctx, p, scope, err)
	e.revertIfRejected(ctx, p, err)
	return err
}

// result returns the last word on a plan that has been carried out. held names the workloads that have not fully rolled out.
func (p *planner) result(held []string) string {
	name := p.project.name
	switch {
	case len(held) > 0:
		return fmt.Sprintf("The project %s is applied, but not fully rolled out in %s.", name, strings.Join(held, ", "))
	case p.rollback != nil && p.changesNothing():
		return fmt.Sprintf("No service has changed, because the project %s differed from that release only in what a rollback leaves alone, "+
			"such as variables, Jobs and PVCs.", name)
	case p.rollback != nil:
		return fmt.Sprintf("The project %s is rolled back. Your files are unchanged, so the next deploy applies them again.", name)
	case p.selection != nil:
		return fmt.Sprintf("These services of the project %s are deployed: %s.", name, strings.Join(p.selection.names(), ", "))
	}
	return fmt.Sprintf("The project %s is deployed.", name)
}

// runSteps runs the steps that are not nil in order, and stops at the first error.
func runSteps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if step == nil {
			continue
		}
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// together calls f for all items at once, and returns the first error when all calls have returned.
func together[T any](items []T, f func(i int, item T) error) error {
	var group errgroup.Group
	group.SetLimit(apply.MaxParallel)
	for i, item := range items {
		group.Go(func() error { return f(i, item) })
	}
	return group.Wait()
}
