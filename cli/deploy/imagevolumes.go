package deploy

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/shellword"
)

// This file protects the data that a container keeps in a VOLUME of its image that has no PVC, as those of v0.3.0 do.

// replacement is a workload whose pods are about to be deleted. next is its new version, if it gets one.
type replacement struct {
	live, next object
	// unkept and err are the results of unkeptVolumes.
	unkept []string
	err    error
}

func (p *plan) replacements() (all []replacement) {
	for _, s := range slices.Concat(p.steps(), p.leftovers) {
		switch {
		case s.action == changes && s.replacesPods:
			all = append(all, replacement{live: s.live, next: s.object})
		case s.action == prunes || s.replacesPods:
			all = append(all, replacement{live: s.live})
		}
	}
	return all
}

// confirmDiscard asks before a plan deletes such data.
func (d *Deployed) confirmDiscard(ctx context.Context, p *plan, live state) error {
	var atRisk []string
	for _, change := range d.findUnkept(ctx, p.replacements(), live) {
		for _, dir := range change.unkept {
			d.printRescue(change, dir, live)
		}
		// Later versions give each VOLUME a PVC.
		isUnknownRisk := change.err != nil && predatesStages(change.live)
		if len(change.unkept) > 0 || isUnknownRisk {
			atRisk = append(atRisk, apply.Name(change.live))
		}
	}
	switch {
	case live.forbidden[apply.Pod] != nil && len(p.replacements()) > 0: // neither their data nor their exit could be seen
		return explainForbidden(live.forbidden[apply.Pod])
	case len(atRisk) == 0 || d.DryRun:
		return nil
	case d.ConfirmDiscard == nil:
		return errors.New("this may delete data of " + strings.Join(atRisk, ", ") +
			", so nothing was changed: save the data if you need it, and then add --discard-image-volumes")
	}
	return d.ConfirmDiscard()
}

// findUnkept completes the replacements with the results of unkeptVolumes, and warns of the failures.
func (d *Deployed) findUnkept(ctx context.Context, all []replacement, live state) []replacement {
	_ = together(all, func(i int, change replacement) error {
		all[i].unkept, all[i].err = d.unkeptVolumes(ctx, change, live.activePods(change.live))
		return nil
	})
	for _, change := range all {
		if change.err != nil {
			d.say("Warning: Holt cannot tell whether %s has data in a VOLUME without a PVC, because its image cannot be read: %v",
				apply.Name(change.live), change.err)
		}
	}
	return all
}

// checkPlannedVolumes fails if a service runs an image with a VOLUME that the plan did not know, and that therefore has no PVC.
func (d *Deployed) checkPlannedVolumes(ctx context.Context, objects []object, planned map[string][]string) error {
	live := d.state()
	var running []replacement
	for _, u := range objects {
		if _, isPlanned := planned[u.GetName()]; isPlanned && live.get(u) != nil {
			running = append(running, replacement{live: live.get(u)})
		}
	}
	for _, service := range d.findUnkept(ctx, running, live) {
		for _, dir := range service.unkept {
			if !slices.Contains(planned[service.live.GetName()], dir) {
				return fmt.Errorf("%s is running, but would lose the data in %s, because its node's version of the image has a VOLUME there "+
					"that the plan did not see: deploy again with --discard-image-volumes before you use it", apply.Name(service.live), dir)
			}
		}
	}
	return nil
}

// unkeptVolumes returns the VOLUMEs of a running Compose service that have no mount, unless the user knows that their data is lost.
// With an error, the list may be incomplete.
func (d *Deployed) unkeptVolumes(ctx context.Context, change replacement, pods []*corev1.Pod) ([]string, error) {
	live := change.live
	if !is(live, apply.Deployment, apply.DaemonSet) || !isComposeService(live) || len(pods) == 0 || acceptsDiscard(change.next) {
		return nil, nil
	}
	volumes, err := d.images.VolumesOf(ctx, pods)
	if err != nil && change.next != nil { // the directories that are about to get a PVC are the likely ones
		for _, m := range typedPodSpec(change.next).Containers[0].VolumeMounts {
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
	for _, m := range typedPodSpec(u).Containers[0].VolumeMounts {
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
	for _, v := range typedPodSpec(u).Volumes {
		if v.Name == m.Name && v.PersistentVolumeClaim != nil {
			return v.PersistentVolumeClaim.ClaimName
		}
	}
	return ""
}

// printRescue says how to keep the data in a container's directory. It suggests an import only into a PVC that is new.
func (d *Deployed) printRescue(change replacement, dir string, present state) {
	live := change.live
	archive := compose.WorkloadName(live.GetName()+dir) + ".tar"
	d.say("Warning: the container of %s may have data in %s, which is deleted with its pod. To keep it, save it first:", apply.Name(live), dir)
	d.say("  $ %s -- tar -C %s -c . > %s", d.command("exec", live), shellword.Quote(dir), archive)
	claim := claimAt(change.next, dir)
	switch {
	case claim == "":
	case present.objects[key{apply.Claim, live.GetNamespace(), claim}] != nil:
		d.say("From now on, the service sees the data in the existing PVC %s there.", claim)
	default:
		d.say("Then deploy with --discard-image-volumes and run holt project stop. An administrator can now import the data, before holt project start:")
		d.say("  $ holt volume import %s %s --overwrite -n %s%s", claim, archive, live.GetNamespace(), d.clusterFlags)
	}
}
