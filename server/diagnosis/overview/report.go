package overview

import (
	"context"
	"iter"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// connectTimeout bounds the connections of one area, to webhooks or to pods.
const connectTimeout = 3 * time.Second

// Result is a report, and what Build knows about its problems.
type Result struct {
	holtapi.Overview

	// Others has the objects with a problem that are neither apps nor sites, volumes or nodes.
	Others []fsm.Key

	found []*problem // Build sorts them, and then copies some to Problems
	area  int        // the number of the check that is running
}

// Input is what a report is made from.
type Input struct {
	Server, Leader string
	Servers        []holtapi.ServerStatus
	View           fsm.View
	// Starting means that the server has not caught up since it started. View is then empty, or as old as the last snapshot.
	Starting bool
	// Sites select the objects that sites use.
	Sites     []sitefeed.Source
	Diagnoses diagnosis.Config
	Webhooks  Webhooks
	Now       time.Time
	// Complete lists all problems, however many there are.
	Complete bool
	// WithLogs fills in the log lines of the most harmful problems.
	WithLogs bool
	// BackupOutput, unless nil, returns the error output of a claim's backup command. It does not authorize.
	BackupOutput func(*corev1.PersistentVolumeClaim) string
	// Namespace, unless empty, limits the report to the objects in that namespace that May allows listing.
	Namespace string
	May       rights.May

	ctx      context.Context // of the area that is being checked
	examiner *diagnosis.Examiner
}

type check func(*Result, Input)

// checks returns the areas of the report. Services come after sites, because they leave out the sites' backends.
func (in Input) checks() []check {
	ofObjects := []check{checkWorkloads, checkClaims, checkLoadBalancers, checkSites, checkServices, checkOthers, checkDeletions}
	switch {
	case in.Starting:
		return []check{separately(checkServers), reportUnchecked, separately(checkBackups)}
	case in.Namespace != "":
		return append([]check{checkLeader, checkNamespaces}, ofObjects...)
	}
	return slices.Concat(
		[]check{separately(checkServers), checkNodes, checkPodRanges, checkEncryption, checkWebhooks, checkAPIServices, checkNamespaces},
		ofObjects,
		[]check{countTrash, checkLostNodes, checkKeptHosts, checkCertificates, separately(checkBackups), checkVolumeBackups, checkKeys})
}

// Build makes the report.
func Build(ctx context.Context, in Input) *Result {
	in.examiner = &diagnosis.Examiner{Config: in.Diagnoses, View: in.View, Now: in.Now, May: in.May, Survey: true, OneNamespace: in.Namespace != ""}
	r := &Result{Overview: holtapi.Overview{Namespace: in.Namespace, Server: in.Server, Time: in.Now, Leader: in.Leader, Servers: in.Servers,
		Requested: map[string]int{}, NodeVersions: map[string]int{}}}
	for area, check := range in.checks() {
		r.area = area
		var cancel context.CancelFunc
		in.ctx, cancel = context.WithTimeout(ctx, connectTimeout)
		check(r, in)
		cancel()
	}
	r.finish(in)
	if in.WithLogs {
		r.quoteLogs(ctx, in)
	}
	return r
}

// reportUnchecked stands in for the checks of objects on a starting server. It is an error, so that a script cannot
// mistake the cluster for healthy.
func reportUnchecked(r *Result, in Input) {
	r.add(holtapi.SeverityError, "", "cluster", "nodes and workloads were not checked, because "+in.Server+" has not caught up since it started",
		"holt member list")
}

// covers reports whether the report includes the object.
func (in Input) covers(o *fsm.Object) bool {
	return in.Namespace == "" || o.Namespace == in.Namespace && in.May.List(o.Resource, in.Namespace)
}

// covered returns the objects that the report includes.
func (in Input) covered(all []*fsm.Object) []*fsm.Object {
	return slices.DeleteFunc(all, func(o *fsm.Object) bool { return !in.covers(o) })
}

// objects yields a resource's objects that the report includes, and that are not being deleted.
func (in Input) objects(resource string) iter.Seq[*fsm.Object] {
	return func(yield func(*fsm.Object) bool) {
		for o := range in.View.List(resource, in.Namespace) {
			if o.Value.GetDeletionTimestamp() == nil && in.covers(o) && !yield(o) {
				return
			}
		}
	}
}

// objects yields a resource's objects that are not being deleted.
func objects(v fsm.View, resource string) iter.Seq[*fsm.Object] {
	return func(yield func(*fsm.Object) bool) {
		for o := range v.List(resource, "") {
			if o.Value.GetDeletionTimestamp() == nil && !yield(o) {
				return
			}
		}
	}
}

// list yields a resource's objects that are not being deleted.
func list[T fsm.Value](v fsm.View, resource string) iter.Seq[T] {
	return func(yield func(T) bool) {
		for o := range v.List(resource, "") {
			if obj, ok := o.Value.(T); ok && obj.GetDeletionTimestamp() == nil && !yield(obj) {
				return
			}
		}
	}
}

// get returns an object, or nil.
func get[T fsm.Value](v fsm.View, resource, namespace, name string) (obj T) {
	if o, ok := v.Get(fsm.Key{Resource: resource, Namespace: namespace, Name: name}); ok {
		obj, _ = o.Value.(T)
	}
	return obj
}
