package deploy

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/holtapi"
)

// leftover is a live object of the project that is missing from the files.
type leftover struct {
	live object
	// keepReason is the reason to keep the object. If it is empty, the object will be pruned.
	keepReason string
}

// findLeftovers decides which objects the deploy will prune and which it will keep. It deletes nothing.
func (r *run) findLeftovers(ctx context.Context) error {
	members, err := r.members(ctx)
	if err != nil {
		return err
	}
	if r.selected != nil {
		return r.checkClaims(r.removedServices(slices.Clone(members)), members)
	}
	if r.target != nil {
		members = slices.DeleteFunc(members, func(live object) bool { return !r.rollbackMayPrune(live) })
	}
	wanted := sets.New[key]()
	for _, u := range r.objects() {
		wanted.Insert(keyOf(u))
	}
	var common []object // in both the cluster and the files, except for the kinds that projects may share
	for _, live := range members {
		if !wanted.Has(keyOf(live)) {
			r.leftovers = append(r.leftovers, leftover{live: live})
		} else if !is(live, apply.Namespace, apply.Definition) {
			common = append(common, live)
		}
	}
	if err := runSteps(ctx, r.findPlainRevisions, r.protectLeftovers); err != nil {
		return err
	}
	if err := r.checkName(common); err != nil {
		return err
	}
	return r.checkClaims(r.toPrune(), members)
}

// checkName keeps two unrelated directories with the same name, such as k8s, from pruning each other's objects.
//
// If the name was derived rather than chosen, the files must have some object in common with the live project before
// anything is pruned, and a long-running workload in common before such a workload is pruned. Unrelated projects may well
// share the name of a Secret, but rarely that of a workload.
func (r *run) checkName(common []object) error {
	if r.project.named {
		return nil
	}
	longRunning := func(u object) bool { return podSpec(u) != nil && !is(u, jobKind) }
	sharesWorkload := slices.ContainsFunc(common, longRunning)
	for _, old := range r.toPrune() {
		if len(common) == 0 || (longRunning(old) && !sharesWorkload) {
			return fmt.Errorf("the cluster already has a project %s, which contains %s and none of the workloads in these files: "+
				"choose another name with --name, or replace that project with --name %[1]s", r.project.name, keyOf(old))
		}
	}
	return nil
}

// members returns the live objects of the project, except those that are being deleted. It skips the kinds that the user
// may not list.
func (r *run) members(ctx context.Context) (all []object, err error) {
	for _, name := range sets.List(r.record.kinds) {
		kind := schema.ParseGroupKind(name)
		list, err := r.cluster.List(ctx, kind, partOfLabel+"="+r.record.id(), sets.List(r.record.namespaces)...)
		if err != nil && !apierrors.IsForbidden(err) {
			return nil, fmt.Errorf("looking for objects to prune: %w", err)
		}
		// Only Forbidden gets here. The list is then empty, so nothing of this kind is pruned.
		if err != nil && !slices.Contains(neverPruned, kind) {
			r.say("Note: you are not allowed to list %s objects, so any that belong to the project are neither shown nor pruned", kind.Kind)
		}
		all = append(all, slices.DeleteFunc(list, func(u object) bool { return !wasApplied(u) || u.GetDeletionTimestamp() != nil })...)
	}
	return all, nil
}

// toPrune returns the leftovers that nothing protects from deletion.
func (r *run) toPrune() (all []object) {
	for _, l := range r.leftovers {
		if l.keepReason == "" {
			all = append(all, l.live)
		}
	}
	return all
}

// checkClaims fails if a new workload would mount a PVC that a leftover Recreate Deployment still uses. Pruning comes last,
// so a database that was renamed would otherwise run twice on the same volume. A Job is exempt if a Job among the members has shared the PVC.
func (r *run) checkClaims(removed, members []object) error {
	for _, old := range removed {
		if !isRecreated(old) || field[int64](old, "spec.replicas") == 0 {
			continue
		}
		for _, u := range r.created {
			isPredecessor := func(other object) bool { return is(other, jobKind) && overlap(mountedClaims(other), mountedClaims(u)) }
			hasSharedBefore := is(u, jobKind) && slices.ContainsFunc(members, isPredecessor)
			if overlap(mountedClaims(old), mountedClaims(u)) && !hasSharedBefore {
				return fmt.Errorf("%s would start on a volume that %s still uses: first run %s, or add --profile if that service is in a profile",
					apply.Name(u), apply.Name(old), r.command("delete --cascade=foreground", old))
			}
		}
	}
	return nil
}

func (r *run) plannedLeftovers() (all []holtapi.PlannedObject) {
	for _, l := range r.leftovers {
		o := holtapi.PlannedObject{Kind: l.live.GetKind(), Namespace: l.live.GetNamespace(), Name: l.live.GetName(), Action: "prune"}
		if l.keepReason != "" {
			o.Action = "keep"
			o.Reason = "it was removed from the files, but " + l.keepReason
		} else if is(l.live, replicaSetKind, revisionKind) && r.project.compose != nil {
			o.Reason = "this revision may show the values of variables or mounted files to everyone who can view it"
		}
		all = append(all, o)
	}
	return all
}

// freeAddresses prunes, ahead of the others, the leftovers that hold a host or a port that the new version needs.
func (r *run) freeAddresses(ctx context.Context) error {
	return r.pruneIf(ctx, func(old object) bool {
		return slices.ContainsFunc(r.objects(), func(u object) bool { return overlap(hostsAndPorts(old), hostsAndPorts(u)) })
	})
}

func (r *run) prune(ctx context.Context) error {
	// Check again, because something may have started to use a leftover since the plan was made.
	if err := runSteps(ctx, r.keepCurrentRevisions, r.protectLeftovers); err != nil {
		return err
	}
	if err := r.pruneIf(ctx, func(object) bool { return true }); err != nil {
		return err
	}
	return r.saveRecord(ctx)
}

func (r *run) pruneIf(ctx context.Context, chosen func(object) bool) error {
	for _, old := range r.toPrune() {
		if !chosen(old) {
			continue
		}
		if err := r.cluster.Delete(ctx, old, metav1.DeletePropagationBackground); err != nil {
			return fmt.Errorf("the new version is running, but %s could not be pruned: %w", keyOf(old), err)
		}
		r.leftovers = slices.DeleteFunc(r.leftovers, func(l leftover) bool { return l.live == old })
		delete(r.record.ready, keyOf(old).String())
		r.say("%s is pruned", apply.Name(old))
	}
	return nil
}
