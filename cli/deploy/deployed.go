package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/cli/imagebuild"
	"github.com/holt-project/holt/cli/push"
	"github.com/holt-project/holt/internal/shellword"
)

// project is what the cluster has recorded about a project.
type project struct {
	name    string
	record  *record
	history *history
	// clusterFlags end each command that is suggested to the user.
	clusterFlags string
}

// Deployed is a project in the cluster. It can be used for only one change.
type Deployed struct {
	Options
	project
	*reader
	images *imagebuild.Reader
	// diagnoses has a recentDiagnosis for each key.
	diagnoses sync.Map
}

func newDeployed(name string, r *reader, o Options) *Deployed {
	d := &Deployed{Options: o, project: project{name: name}, reader: r}
	d.images = &imagebuild.Reader{API: o.API, Pusher: push.New(o.API, o.Progress)}
	if o.Kubeconfig != "" {
		d.clusterFlags += " --kubeconfig " + shellword.Quote(o.Kubeconfig)
	}
	if o.Context != "" {
		d.clusterFlags += " --context " + shellword.Quote(o.Context)
	}
	return d
}

// Find finds the project that a deploy of the source would change. With s.Name it reads no files, and otherwise only as much as
// the name depends on.
func Find(ctx context.Context, s Source, o Options) (*Deployed, error) {
	name, namespaces, err := identify(s, o.Namespace)
	if err != nil {
		return nil, err
	}
	d := newDeployed(name, newReader(o.API), o)
	var denied error
	for _, namespace := range namespaces {
		d.record, err = d.findRecord(ctx, name, namespace)
		switch {
		case apierrors.IsForbidden(err):
			denied = err
		case err != nil:
			return nil, err
		case d.record.stored != nil:
			return d, d.open(ctx)
		}
	}
	if denied != nil {
		return nil, denied
	}
	return nil, fmt.Errorf("there is no project %s in the namespace %s: change to the project's directory, or pass --name and -n",
		name, strings.Join(sets.List(sets.New(namespaces...)), " or "))
}

// open reads the objects and the history of the project whose record has been found. A damaged history counts as empty, because it
// must not keep anyone from deploying.
func (d *Deployed) open(ctx context.Context) error {
	if err := d.load(ctx, d.record); err != nil {
		return err
	}
	d.history = &history{namespace: d.record.namespace, name: d.record.name + ".releases"}
	live := d.state()
	if live.forbidden[apply.ConfigMap] != nil {
		return explainForbidden(live.forbidden[apply.ConfigMap])
	}
	if err := d.history.read(live); err != nil {
		d.say("Warning: %s is damaged, so the earlier deploys cannot be restored: %v", keyOf(d.history.key()), err)
	}
	return nil
}

// identify returns a project's name, and the namespaces in which its record may be.
func identify(s Source, contextNamespace string) (name string, namespaces []string, err error) {
	at, err := locate(s)
	if err != nil {
		return "", nil, err
	}
	switch {
	case s.Name != "":
		name = s.Name
		namespaces = []string{name, contextNamespace}
	case at.isCompose:
		if _, name, err = compose.Identify(at.options); err != nil {
			return "", nil, fmt.Errorf("%w; to do without the files, pass --name", err)
		}
		namespaces = []string{name}
	default:
		name = nameOfPath(at.path)
		files := &Project{source: s}
		_ = files.loadManifests(at.path) // the project may be found without them
		namespaces = slices.Concat([]string{contextNamespace}, namespacesOf(files.manifests), []string{name})
	}
	if s.Namespace != "" {
		namespaces = []string{s.Namespace}
	}
	return name, namespaces, nil
}

func namespacesOf(objects []object) []string {
	namespaces := sets.New[string]()
	for _, u := range objects {
		namespaces.Insert(u.GetNamespace())
	}
	return sets.List(namespaces.Delete(""))
}

// serviceName returns the name by which the user knows a workload. A Compose service's Job has a suffix.
func serviceName(u object) string {
	name := u.GetLabels()[compose.ServiceLabel]
	if is(u, apply.Job) && strings.HasPrefix(u.GetName(), name+"-") {
		return name
	}
	return u.GetName()
}

func stageOf(u object) int {
	stage, _ := strconv.Atoi(u.GetAnnotations()[compose.StageAnnotation]) // manifests have none
	return stage
}

// workloads returns the live workloads of the named services, or all of them, in the order of their stages.
func (p project) workloads(live state, services []string) ([]object, error) {
	all := slices.DeleteFunc(live.members(p.record), func(u object) bool { return apply.PodSpec(u) == nil })
	slices.SortFunc(all, func(a, b object) int {
		return cmp.Or(cmp.Compare(stageOf(a), stageOf(b)), cmp.Compare(a.GetName(), b.GetName()))
	})
	known := sets.New[string]()
	for _, u := range all {
		known.Insert(serviceName(u))
	}
	named := sets.New[string]()
	for _, service := range services {
		name := service
		if !known.Has(name) {
			name = compose.WorkloadName(service)
		}
		if !known.Has(name) {
			return nil, fmt.Errorf("the project %s has no deployed service %.80q: deploy it first, or choose one of %q", p.name, service, sets.List(known))
		}
		named.Insert(name)
	}
	return slices.DeleteFunc(all, func(u object) bool { return len(named) > 0 && !named.Has(serviceName(u)) }), nil
}

// unlistedNotes names the project's kinds that the user may not list.
func (p project) unlistedNotes(live state) (notes []string) {
	for _, name := range sets.List(p.record.kinds) {
		kind := schema.ParseGroupKind(name)
		if live.forbidden[kind] != nil && !slices.Contains(neverPruned, kind) {
			notes = append(notes, "Note: you are not allowed to list "+kind.Kind+" objects, so any that belong to the project are neither shown nor pruned")
		}
	}
	return notes
}

// command returns a kubectl-style command for a live object. Its name needs no quoting, because the API has validated it.
func (p project) command(verb string, live object) string {
	return fmt.Sprintf("holt %s %s -n %s%s", verb, apply.Name(live), live.GetNamespace(), p.clusterFlags)
}

// projectCommand returns a holt project command that works from any directory.
func (p project) projectCommand(verb string) string {
	line := "holt project " + verb + " --name " + p.name
	if p.record.namespace != p.name {
		line += " -n " + p.record.namespace
	}
	return line + p.clusterFlags
}

// whileLocked runs the steps of a plan while it holds the project's lock and watches its objects.
func (d *Deployed) whileLocked(ctx context.Context, p *plan, steps ...func(context.Context) error) error {
	stopWatches := d.view.Follow(ctx)
	defer stopWatches()
	lock := &apply.Lock{Applier: d.cluster, Namespace: d.record.namespace, Name: d.record.name, Subject: "the project " + d.name, Say: d.say}
	return lock.Hold(ctx, func(ctx context.Context) error {
		if err := d.checkUnchanged(ctx, p); err != nil {
			return err
		}
		return runSteps(ctx, steps...)
	})
}

// checkUnchanged fails if another deploy has run since the plan was made, or if a workload has been stopped, started or deleted.
func (d *Deployed) checkUnchanged(ctx context.Context, p *plan) error {
	planned := map[object]object{d.record.object(): d.record.stored, d.history.key(): d.history.stored}
	for _, s := range p.steps() {
		if s.live != nil && isStoppable(s.live) {
			planned[s.live] = s.live
		}
	}
	return together(slices.Collect(maps.Keys(planned)), func(_ int, u object) error {
		now, err := d.get(ctx, u) // the watches may not have caught up yet
		if err == nil && !isAsPlanned(planned[u], now) {
			return fmt.Errorf("another command has changed the project %s in the meantime, so nothing was changed: run this one again", d.name)
		}
		return err
	})
}

func isAsPlanned(before, now object) bool {
	switch {
	case before == nil || now == nil:
		return before == now
	case isStoppable(now):
		return isStopped(now) == isStopped(before)
	}
	return now.GetResourceVersion() == before.GetResourceVersion()
}
