package deploy

import (
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/shellword"
)

// readCluster lists what a translation needs to know. A user who may not list these kinds cannot have deployed there.
func readCluster(ctx context.Context, api *client.Client, namespace string) (c compose.Cluster, err error) {
	cluster := apply.New(api, manager)
	var live []object
	for _, kind := range []schema.GroupKind{claimKind, serviceKind, deploymentKind, daemonSetKind, jobKind, cronJobKind} {
		list, err := cluster.List(ctx, kind, "", namespace)
		if err != nil && !apierrors.IsForbidden(err) {
			return c, err
		}
		live = append(live, list...)
	}
	c.Claims = allOf[corev1.PersistentVolumeClaim](live, claimKind)
	c.Services = allOf[corev1.Service](live, serviceKind)
	c.Deployments = allOf[appsv1.Deployment](live, deploymentKind)
	c.DaemonSets = allOf[appsv1.DaemonSet](live, daemonSetKind)
	c.Jobs = allOf[batchv1.Job](live, jobKind)
	c.CronJobs = allOf[batchv1.CronJob](live, cronJobKind)
	return c, nil
}

// allOf returns the objects of a kind that are not being deleted.
func allOf[T any](objects []object, kind schema.GroupKind) (all []*T) {
	for _, u := range objects {
		if is(u, kind) && u.GetDeletionTimestamp() == nil {
			all = append(all, typed[T](u.Object))
		}
	}
	return all
}

// checkVolumes points out the data that a workload would no longer see, and asks before any is deleted.
func (r *run) checkVolumes(ctx context.Context) error {
	r.warnOfUnmountedClaims()
	r.warnOfLeftHostPaths()
	replacements := withoutSuccessors(r.toPrune())
	for _, u := range r.objects() {
		live := r.live[keyOf(u)]
		if live == nil || !isStoppable(live) || !isComposeService(live) {
			continue
		}
		applied, err := r.cluster.DryRun(ctx, u)
		if err != nil || !reflect.DeepEqual(podTemplate(applied), podTemplate(live)) { // the plan has reported any error that matters
			replacements = append(replacements, replacement{live: live, next: u})
		}
	}
	return r.confirmDiscard(ctx, replacements)
}

// replacement is a workload whose pods are about to be deleted. next is its new version, if it gets one.
type replacement struct{ live, next object }

func withoutSuccessors(workloads []object) (all []replacement) {
	for _, live := range workloads {
		all = append(all, replacement{live: live})
	}
	return all
}

// confirmDiscard asks before it lets pods go that keep data in a VOLUME of their image, as those of v0.3.0 do.
func (r *run) confirmDiscard(ctx context.Context, replacements []replacement) error {
	var atRisk []string
	for _, change := range replacements {
		unkept, err := r.unkeptVolumes(ctx, change)
		for _, dir := range unkept {
			r.printRescue(change, dir)
		}
		if err != nil {
			r.warnOfUnreadImage(change.live, err)
		}
		// Later versions give each VOLUME a PVC.
		isUnknownRisk := err != nil && predatesStages(change.live)
		if len(unkept) > 0 || isUnknownRisk {
			atRisk = append(atRisk, apply.Name(change.live))
		}
	}
	switch {
	case len(atRisk) == 0 || r.DryRun:
		return nil
	case r.ConfirmDiscard == nil:
		return errors.New("this may delete data of " + strings.Join(atRisk, ", ") +
			", so nothing was changed: save the data if you need it, and then add --discard-image-volumes")
	}
	return r.ConfirmDiscard()
}

// unkeptVolumes returns the VOLUMEs of a running Compose service that have no mount, unless the user knows that their data is lost.
// With an error, the list may be incomplete.
func (r *run) unkeptVolumes(ctx context.Context, change replacement) ([]string, error) {
	live := change.live
	hasPods := statusCount(live, "replicas")+statusCount(live, "currentNumberScheduled") > 0
	if !is(live, deploymentKind, daemonSetKind) || !isComposeService(live) || !hasPods || acceptsDiscard(change.next) {
		return nil, nil
	}
	var volumes []string
	pods, err := r.activePods(ctx, live.GetNamespace(), selectorOf(live))
	if err == nil {
		volumes, err = r.volumesOf(ctx, pods[live.GetName()])
	}
	if err != nil && change.next != nil { // the directories that are about to get a PVC are the likely ones
		for _, m := range typed[corev1.PodSpec](podSpec(change.next)).Containers[0].VolumeMounts {
			if claimAt(change.next, m.MountPath) != "" {
				volumes = append(volumes, m.MountPath)
			}
		}
	}
	volumes = slices.DeleteFunc(volumes, func(dir string) bool {
		isAccepted := acceptsDiscard(live) && mountAt(change.next, dir) == nil
		return compose.IsTransient(dir) || mountAt(live, dir) != nil || isAccepted
	})
	if acceptsDiscard(live) {
		return volumes, nil
	}
	return volumes, err
}

func acceptsDiscard(u object) bool {
	return u != nil && u.GetAnnotations()[compose.DiscardsAnnotation] != ""
}

// mountAt returns the mount of a workload's first container that covers a directory. It returns nil if u is nil.
func mountAt(u object, dir string) *corev1.VolumeMount {
	if u == nil {
		return nil
	}
	for _, m := range typed[corev1.PodSpec](podSpec(u)).Containers[0].VolumeMounts {
		if strings.HasPrefix(dir+"/", path.Clean(m.MountPath)+"/") {
			return &m
		}
	}
	return nil
}

// claimAt returns the name of the PVC that a workload mounts at exactly that directory, or "".
func claimAt(u object, dir string) string {
	m := mountAt(u, dir)
	if m == nil || path.Clean(m.MountPath) != dir || m.SubPath != "" {
		return ""
	}
	for _, v := range typed[corev1.PodSpec](podSpec(u)).Volumes {
		if v.Name == m.Name && v.PersistentVolumeClaim != nil {
			return v.PersistentVolumeClaim.ClaimName
		}
	}
	return ""
}

// printRescue says how to keep the data in a container's directory. It suggests an import only into a PVC that is new.
func (r *run) printRescue(change replacement, dir string) {
	live := change.live
	archive := compose.WorkloadName(live.GetName()+dir) + ".tar"
	r.say("Warning: the container of %s may have data in %s, which is deleted with its pod. To keep it, save it first:", apply.Name(live), dir)
	r.say("  $ %s -- tar -C %s -c . > %s", r.command("exec", live), shellword.Quote(dir), archive)
	claim := claimAt(change.next, dir)
	switch {
	case claim == "":
	case r.live[key{claimKind, live.GetNamespace(), claim}] != nil || r.target != nil:
		r.say("From now on, the service sees the data in the existing PVC %s there.", claim)
	default:
		r.say("Then deploy with --discard-image-volumes and run holt project stop. An administrator can now import the data, before holt project start:")
		r.say("  $ %s", r.withClusterFlags(fmt.Sprintf("holt volume import %s %s --overwrite -n %s", claim, archive, live.GetNamespace())))
	}
}

func (r *run) warnOfUnmountedClaims() {
	var stillMounted []key
	for _, u := range r.objects() {
		stillMounted = append(stillMounted, mountedClaims(u)...)
		if live := r.live[keyOf(u)]; live != nil {
			r.warnOfClaimsBesides(live, mountedClaims(u))
		}
	}
	for _, old := range r.toPrune() {
		if !is(old, jobKind, replicaSetKind, revisionKind) {
			r.warnOfClaimsBesides(old, stillMounted)
		}
	}
}

func (r *run) warnOfClaimsBesides(live object, stillMounted []key) {
	for _, claim := range mountedClaims(live) {
		if !slices.Contains(stillMounted, claim) {
			r.say("Warning: %s will no longer mount the PVC %s. The data stays there, but the program will not see it.", apply.Name(live), claim.name)
		}
	}
}
