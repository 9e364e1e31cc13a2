package deploy

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

// composeKinds are the kinds that a Compose project can have.
var composeKinds = []schema.GroupKind{apply.Namespace, apply.Secret, apply.ConfigMap, apply.Service, apply.Ingress, policyKind}

// reader reads each kind of a project's namespaces once, and knows the objects from then on.
type reader struct {
	cluster *apply.Applier
	view    *apply.View
	// hasRules is as PlanReport.ComposeRules. It is nil until the cluster has been asked.
	hasRules *bool
}

func newReader(api *client.Client) *reader {
	cluster := apply.New(api, manager)
	cluster.Adopt = adoptedManagers
	return &reader{cluster: cluster, view: cluster.NewView()}
}

func (r *reader) state() state {
	s := newState(r.view.Objects())
	s.forbidden = r.view.Forbidden()
	return s
}

// load reads the kinds of a record, and those that any project needs to judge its workloads.
func (r *reader) load(ctx context.Context, c *record) error {
	kinds := slices.Concat(neighborKinds, []schema.GroupKind{apply.ConfigMap, policyKind})
	for name := range c.kinds {
		kinds = append(kinds, schema.ParseGroupKind(name))
	}
	return r.view.Load(ctx, kinds, sets.List(c.namespaces), partOfLabel+"="+c.id())
}

// loadDependents reads all namespaces if a cluster-scoped object of a project is not wanted, because it could own a PVC in any of them.
func (r *reader) loadDependents(ctx context.Context, c *record, desired map[key]object) error {
	for _, u := range r.state().members(c) {
		if u.GetNamespace() == "" && desired[keyOf(u)] == nil && !is(u, neverPruned...) {
			return r.view.Load(ctx, neighborKinds, []string{""}, "")
		}
	}
	return nil
}

// get reads an object from the server into the view. It returns nil if the object does not exist.
func (r *reader) get(ctx context.Context, u object) (object, error) {
	live, err := r.cluster.Get(ctx, u)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", apply.Name(u), explainForbidden(err))
	}
	if live != nil {
		r.view.Add(live)
	}
	return live, nil
}

// composeCluster returns what a translation needs to know about a namespace.
func (r *reader) composeCluster(ctx context.Context, c *record) (compose.Cluster, error) {
	var group errgroup.Group
	if r.hasRules == nil {
		group.Go(func() error {
			report, err := r.preview(ctx, holtapi.PlanRequest{})
			r.hasRules = &report.ComposeRules
			return err
		})
	}
	for _, kind := range composeKinds {
		c.kinds.Insert(kind.String())
	}
	group.Go(func() error { return r.load(ctx, c) })
	if err := group.Wait(); err != nil {
		return compose.Cluster{}, err
	}
	live := r.state()
	return compose.Cluster{
		LacksRules:  !*r.hasRules,
		Claims:      allOf[corev1.PersistentVolumeClaim](live, apply.Claim, c.namespace),
		Services:    allOf[corev1.Service](live, apply.Service, c.namespace),
		Deployments: allOf[appsv1.Deployment](live, apply.Deployment, c.namespace),
		DaemonSets:  allOf[appsv1.DaemonSet](live, apply.DaemonSet, c.namespace),
		Jobs:        allOf[batchv1.Job](live, apply.Job, c.namespace),
		CronJobs:    allOf[batchv1.CronJob](live, apply.CronJob, c.namespace),
	}, nil
}

// preview asks the cluster what a request would change.
func (r *reader) preview(ctx context.Context, request holtapi.PlanRequest) (report holtapi.PlanReport, err error) {
	request.ServerSide = true
	request.ForceConflicts = true
	request.FieldManager = manager
	request.Adopt = adoptedManagers
	err = r.cluster.Do(ctx, client.Request{Method: http.MethodPost, Path: holtapi.PathPlan, Body: request, Idempotent: true}, &report)
	return report, err
}
