package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/holtapi/planapi"
)

// leftover is a stored object of the project that the files no longer have.
type leftover struct {
	live object
	// stays is the reason why the object is not pruned, or empty.
	stays string
}

func (r *run) findLeftovers(ctx context.Context) error {
	members, err := r.members(ctx)
	if err != nil {
		return err
	}
	wanted := sets.New[key]()
	for _, u := range r.objects() {
		wanted.Insert(keyOf(u))
	}
	var common []object
	for _, live := range members {
		if !wanted.Has(keyOf(live)) {
			r.leftovers = append(r.leftovers, leftover{live: live})
		} else if !is(live, apply.Namespace, apply.Definition) {
			common = append(common, live)
		}
	}
	if err := r.spare(ctx); err != nil {
		return err
	}
	return cmp.Or(r.checkName(common), r.checkClaims())
}

// checkName keeps two folders of the same name, such as k8s, from pruning each other. They may share a Secret, but hardly a workload.
func (r *run) checkName(common []object) error {
	lasting := func(u object) bool { return podSpec(u) != nil && !is(u, jobKind) }
	for _, old := range r.pruned() {
		if !r.project.named && (len(common) == 0 || lasting(old) && !slices.ContainsFunc(common, lasting)) {
			return fmt.Errorf("the cluster's project %s has %s, and no workload of these files: "+
				"choose another name with --name, or replace that project with --name %[1]s", r.project.name, keyOf(old))
		}
	}
	return nil
}

// members returns the stored objects of the project.
func (r *run) members(ctx context.Context) (all []object, err error) {
	for _, name := range sets.List(r.record.kinds) {
		kind := schema.ParseGroupKind(name)
		list, err := r.cluster.List(ctx, kind, partOfLabel+"="+r.record.id(), sets.List(r.record.namespaces)...)
		if err != nil && !apierrors.IsForbidden(err) {
			return nil, fmt.Errorf("looking for objects to prune: %w", err)
		}
		if err != nil && !slices.Contains(neverPruned, kind) {
			r.say("Note: no %s is pruned: %v", kind.Kind, err)
		}
		all = append(all, slices.DeleteFunc(list, func(u object) bool { return !wasApplied(u) || u.GetDeletionTimestamp() != nil })...)
	}
	return all, nil
}

func (r *run) pruned() (all []object) {
	for _, l := range r.leftovers {
		if l.stays == "" {
			all = append(all, l.live)
		}
	}
	return all
}

// checkClaims keeps a renamed database from running twice on one volume, because its old Deployment is pruned last.
func (r *run) checkClaims() error {
	for _, old := range r.pruned() {
		if !isRecreated(old) || field[int64](old, "spec.replicas") == 0 {
			continue
		}
		for _, u := range r.created {
			if overlap(mountedClaims(old), mountedClaims(u)) {
				return fmt.Errorf("%s would start on a volume that %s still uses: first run %s",
					apply.Name(u), apply.Name(old), r.command("delete --cascade=foreground", old))
			}
		}
	}
	return nil
}

func (r *run) plannedLeftovers() (all []planapi.Object) {
	for _, l := range r.leftovers {
		o := planapi.Object{Kind: l.live.GetKind(), Namespace: l.live.GetNamespace(), Name: l.live.GetName(), Action: "prune"}
		if l.stays != "" {
			o.Action = "keep"
			o.Reason = "it has left the files, but " + l.stays
		}
		all = append(all, o)
	}
	return all
}

// freeAddresses prunes the objects whose host or port a new object waits for.
func (r *run) freeAddresses(ctx context.Context) error {
	return r.pruneIf(ctx, func(old object) bool {
		return slices.ContainsFunc(r.objects(), func(u object) bool { return overlap(occupies(old), occupies(u)) })
	})
}

func (r *run) prune(ctx context.Context) error {
	if err := r.spare(ctx); err != nil { // time has passed since the plan
		return err
	}
	if err := r.pruneIf(ctx, func(object) bool { return true }); err != nil {
		return err
	}
	return r.saveRecord(ctx)
}

func (r *run) pruneIf(ctx context.Context, chosen func(object) bool) error {
	for _, old := range r.pruned() {
		if !chosen(old) {
			continue
		}
		if err := r.cluster.Delete(ctx, old, metav1.DeletePropagationBackground); err != nil {
			return fmt.Errorf("the new version runs, but %s is not pruned: %w", keyOf(old), err)
		}
		r.leftovers = slices.DeleteFunc(r.leftovers, func(l leftover) bool { return l.live == old })
		delete(r.record.ready, keyOf(old).String())
		r.say("%s is pruned", apply.Name(old))
	}
	return nil
}
