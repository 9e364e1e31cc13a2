package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

// This file keeps a deploy from hiding deleted data behind an empty volume, and from changing data without a recovery point.

// planForData adds the recovery points to a plan. It fails if the plan would start on an empty volume in place of a deleted one.
func (d *Deployed) planForData(ctx context.Context, p *planner) error {
	newClaims := p.newClaims()
	namespaces := sets.New[string]()
	for claim := range newClaims {
		namespaces.Insert(claim.namespace)
	}
	endangered := sets.New[string]()
	if d.Safeguard != nil && p.rollback == nil {
		endangered = p.endangeredNamespaces()
	}
	var errs []error
	for _, namespace := range sets.List(namespaces.Union(endangered)) {
		var data holtapi.ClaimData
		query := url.Values{holtapi.ParamNamespace: {namespace}}
		err := d.API.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathClaimData, Query: query.Encode()}, &data)
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) { // the server is older, or the user has no role for PVCs
			continue
		}
		if err != nil {
			return fmt.Errorf("look for deleted data in the namespace %s: %w", namespace, err)
		}
		if data.RecoveryPoints && endangered.Has(namespace) {
			p.backsUp = append(p.backsUp, namespace)
			p.note("A recovery point of the namespace %s is taken first, because this deploy may change its data. To skip that, pass --no-backup.", namespace)
		}
		if data.Incomplete && namespaces.Has(namespace) {
			p.note("Note: the new PVCs in %s start empty. Some nodes are down or have not listed their whole disk, and may hold earlier data.", namespace)
		}
		errs = append(errs, p.checkDeleted(namespace, data.Deleted, newClaims, d.EmptyVolumes)...)
	}
	if len(errs) == 0 {
		return nil
	}
	wayOut := "to start empty instead, pass --empty-volumes"
	if p.rollback != nil {
		wayOut = "to start empty instead, deploy with --empty-volumes"
	}
	return fmt.Errorf("nothing was changed, because a service would start on an empty volume in place of a deleted one:\n%w\n"+
		"Bring the data back first; %s", errors.Join(errs...), wayOut)
}

// checkDeleted returns an error for each new claim whose predecessor's data is in the trash, and warns of the other data.
func (p *planner) checkDeleted(namespace string, deleted []holtapi.DeletedClaim, newClaims sets.Set[key], allowsEmpty bool) (errs []error) {
	for _, claim := range deleted {
		name := namespace + "/" + claim.Name
		if !newClaims.Has(key{apply.Claim, namespace, claim.Name}) || slices.Contains(p.project.history.RemovedClaims, name) {
			continue
		}
		if allowsEmpty || !claim.InTrash {
			p.note("Warning: PVC %s starts empty. Its earlier data is in %s.", name, claim.Place)
			continue
		}
		wayBack := "see holt volume list"
		if claim.Command != "" {
			wayBack = "run: " + claim.Command
		}
		if claim.NeedsAdministrator {
			wayBack = "ask a cluster administrator to " + wayBack
		} else {
			wayBack += p.project.clusterFlags
		}
		errs = append(errs, fmt.Errorf("  the data of PVC %s is in %s\n    to bring it back, %s", name, claim.Place, wayBack))
	}
	return errs
}

// newClaims returns the PVCs that the plan or its StatefulSets would create, and that would start empty.
func (p *planner) newClaims() sets.Set[key] {
	all := sets.New[key]()
	for _, s := range p.steps() {
		if is(s.object, apply.Claim) && startsEmpty(s.object) {
			all.Insert(keyOf(s.object))
		}
		if is(s.object, apply.StatefulSet) {
			all.Insert(templateClaims(s.object, s.live)...)
		}
	}
	for claim := range all {
		if p.live.objects[claim] != nil {
			all.Delete(claim)
		}
	}
	return all
}

func startsEmpty(claim object) bool {
	hasSource := field[map[string]any](claim, "spec.dataSource") != nil || field[map[string]any](claim, "spec.dataSourceRef") != nil
	return !hasSource && field[string](claim, "spec.volumeName") == ""
}

// templateClaims returns the PVCs of a StatefulSet's replicas. live, which may be nil, has their number if the set leaves it open.
func templateClaims(u, live object) (all []key) {
	// maxReplicas keeps a mistyped number from using up the memory.
	const maxReplicas = 10_000
	spec := typed[appsv1.StatefulSet](u.Object).Spec
	if spec.Replicas == nil && live != nil {
		spec.Replicas = typed[appsv1.StatefulSet](live.Object).Spec.Replicas
	}
	first := ptr.Deref(spec.Ordinals, appsv1.StatefulSetOrdinals{}).Start
	for _, template := range spec.VolumeClaimTemplates {
		for i := range min(ptr.Deref(spec.Replicas, 1), maxReplicas) {
			all = append(all, key{apply.Claim, u.GetNamespace(), fmt.Sprintf("%s-%s-%d", template.Name, u.GetName(), first+i)})
		}
	}
	return all
}

// endangeredNamespaces returns the namespaces in which the plan may change existing data for good.
func (p *planner) endangeredNamespaces() sets.Set[string] {
	hasData := sets.New[string]()
	for _, claim := range p.live.ofKind(apply.Claim) {
		if isBound(claim) {
			hasData.Insert(claim.GetNamespace())
		}
	}
	endangered := sets.New[string]()
	for _, s := range p.steps() {
		if hasData.Has(s.object.GetNamespace()) && s.endangersData(p.live) {
			endangered.Insert(s.object.GetNamespace())
		}
	}
	return endangered
}

// endangersData reports whether a step runs a migration, or opens a volume that has data with another image than before.
func (s *step) endangersData(live state) bool {
	if s.applies == nil || s.action == leavesAlone || s.outcome != "" || apply.PodSpec(s.object) == nil {
		return false
	}
	isTask := is(s.object, apply.Job) || hasFinished(s.live)
	if isTask && s.mayMigrate() {
		return true
	}
	if s.live != nil && slices.Equal(imagesIn(s.live), imagesIn(s.object)) {
		return false
	}
	claims := mountedClaims(s.object)
	if is(s.object, apply.StatefulSet) {
		claims = append(claims, templateClaims(s.object, s.live)...)
	}
	return slices.ContainsFunc(claims, func(claim key) bool { return isBound(live.objects[claim]) })
}

func isBound(claim object) bool {
	return claim != nil && field[string](claim, "status.phase") == "Bound"
}

func imagesIn(u object) (images []string) {
	for _, f := range imageFields(u) {
		image, _ := f.parent[f.name].(string)
		images = append(images, image)
	}
	return images
}

// takeRecoveryPoints returns the commands that go back to the points.
func (d *Deployed) takeRecoveryPoints(ctx context.Context, p *planner) (commands []string, err error) {
	cluster := volume.Cluster{API: d.API, Note: func(line string) { d.say("%s", line) }, Progress: func(string, int64, int64) {}}
	for _, namespace := range p.backsUp {
		d.say("Taking a recovery point of the namespace %s.", namespace)
		point, err := d.Safeguard.Take(ctx, cluster, namespace, "before a deploy of "+d.name)
		if err != nil {
			return nil, err
		}
		if point != "" {
			commands = append(commands, fmt.Sprintf("holt namespace restore %s --point %s%s", namespace, point, d.clusterFlags))
		}
	}
	return commands, nil
}

// noteRemovedClaims follows a removal with --volumes. It leaves a history that has only the names of the project's PVCs, so that the
// next deploy may start them empty.
func (d *Deployed) noteRemovedClaims(ctx context.Context, removal *plan, before state) error {
	names := removedClaims(removal, before)
	if len(names) == 0 {
		return nil
	}
	d.history = &history{namespace: d.history.namespace, name: d.history.name, RemovedClaims: names}
	return d.saveHistory(ctx)
}

// removedClaims includes the PVCs that the workloads refer to, but that had been deleted earlier. It leaves out those that stay.
func removedClaims(removal *plan, before state) []string {
	names := sets.New[string]()
	for _, u := range objectsOf(removal.steps(), deletes) {
		claims := mountedClaims(u)
		deletesItsClaims := false
		if is(u, apply.StatefulSet) {
			claims = append(claims, templateClaims(u, nil)...)
			deletesItsClaims = field[string](u, "spec.persistentVolumeClaimRetentionPolicy.whenDeleted") == "Delete"
		}
		claims = slices.DeleteFunc(claims, func(claim key) bool { return before.objects[claim] != nil && !deletesItsClaims })
		if is(u, apply.Claim) {
			claims = append(claims, keyOf(u))
		}
		for _, claim := range claims {
			names.Insert(claim.namespace + "/" + claim.name)
		}
	}
	return sets.List(names)
}

// forgetRemovedClaims protects the PVCs again that have been created since their removal.
func (h *history) forgetRemovedClaims(live state) {
	h.RemovedClaims = slices.DeleteFunc(h.RemovedClaims, func(claim string) bool {
		namespace, name, _ := strings.Cut(claim, "/")
		return live.objects[key{apply.Claim, namespace, name}] != nil
	})
}
