package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
)

// RollbackOptions choose what a rollback restores.
type RollbackOptions struct {
	// To is the number of a release. With 0 it is the last good one, or the one before if that is running.
	To int
	// RestoresVariables also gives a Compose project's variables and secrets the values that they had then.
	RestoresVariables bool
}

// Rollback restores a release.
func (d *Deployed) Rollback(ctx context.Context, o RollbackOptions) error {
	v, err := d.restoredVersion(d.state(), o)
	if err != nil {
		return err
	}
	clear(d.record.pins)
	maps.Copy(d.record.pins, v.rollback.Pins)
	p, err := d.makePlan(ctx, v)
	if err != nil {
		return err
	}
	return d.carryOut(ctx, p, nil)
}

// restoredVersion returns a release as a rollback applies it.
func (p project) restoredVersion(live state, o RollbackOptions) (*version, error) {
	target, err := p.history.target(o.To)
	if err != nil {
		return nil, fmt.Errorf("the project %s %w", p.name, err)
	}
	v := &version{isCompose: target.Compose, isNamed: true, rollback: target}
	running := byKey(p.history.running().objects())
	for _, stage := range target.Stages {
		v.stages = append(v.stages, target.restorable(stage, live))
	}
	if !target.Compose && len(v.stages) > 0 {
		// A release does not include the Secrets, so those get the values of the last good deploy.
		v.stages[0] = append(v.stages[0], p.restoredFromCopies(target, live)...)
		secrets := slices.DeleteFunc(live.members(p.record), func(u object) bool { return !is(u, apply.Secret) })
		stampConfiguration(append(secrets, v.objects()...), p.record)
	}
	if target.Compose && !target.StableNames {
		keepStableNames(v, running)
	}
	if target.Compose && p.history.running().Compose {
		if err := p.keepVariables(v, running, live, o.RestoresVariables); err != nil {
			return nil, err
		}
	}
	omitted := sets.New(target.Omitted...)
	for _, u := range v.objects() {
		omitted.Delete(keyOf(u).String())
	}
	if len(omitted) > 0 {
		v.remarks = append(v.remarks, fmt.Sprintf("Warning: these objects stay as they are: %s.", strings.Join(sets.List(omitted), ", ")))
	}
	for _, job := range slices.DeleteFunc(live.members(p.record), func(u object) bool { return !isUnfinishedJob(u) }) {
		v.remarks = append(v.remarks, fmt.Sprintf("Warning: %s is still running, and the rollback does not stop it. To stop it, run: %s",
			apply.Name(job), p.command("delete", job)))
	}
	v.remarks = append(v.remarks,
		fmt.Sprintf("This restores release %d of %s. It runs no Job or finished service, and keeps all PVCs.",
			target.Number, target.Time.Local().Format(time.DateTime)),
		"Warning: data that a newer version has migrated stays migrated, and the older version may not be able to use it.")
	return v, checkRestorable(v, live)
}

// restorable returns copies of those of the release's objects that a rollback applies. A task is left alone. A service that has finished
// only since is restored, because it may be a broken version of a worker.
func (r *release) restorable(objects []object, live state) (restored []object) {
	for _, u := range objects {
		if !r.hadFinished(u) || !hasFinished(live.get(u)) {
			restored = append(restored, u.DeepCopy())
		}
	}
	return restored
}

func (r *release) hadFinished(u object) bool {
	return is(u, apply.Deployment) && slices.Contains(r.Finished, u.GetName())
}

// keepStableNames keeps a release from before the stable addresses from taking them away again, which would cut off the proxies.
func keepStableNames(v *version, running map[key]object) {
	for i, stage := range v.stages {
		desired := byKey(stage)
		for _, u := range stage {
			alias := running[keyOf(u)]
			if !is(u, apply.Service) || alias == nil || serviceOf(alias) != serviceOf(u) {
				continue
			}
			if address := running[key{apply.Service, u.GetNamespace(), aliasTarget(alias)}]; address != nil {
				desired[keyOf(alias)] = alias.DeepCopy()
				desired[keyOf(address)] = address.DeepCopy()
			}
		}
		v.stages[i] = inOrder(desired)
	}
}

// keepVariables gives the restored workloads the variables of their last good versions, and names those that differ. The Secrets
// that they then need go into the first stage.
func (p project) keepVariables(v *version, running map[key]object, live state, restores bool) error {
	hashKey := live.storedData(p.record)(apply.Secret.Kind, compose.KeySecret)[compose.KeyField]
	namer := &compose.Project{Namespace: p.record.namespace, Origin: p.record.origin, Key: hashKey}
	for _, u := range v.objects() {
		if !isStoppable(u) || running[keyOf(u)] == nil {
			continue
		}
		saved := variablesOf(u)
		difference, secrets, err := namer.KeepVariables(saved, variablesOf(running[keyOf(u)]), live.storedData(p.record))
		if err != nil {
			return err
		}
		v.noteVariables(u.GetName(), difference, restores)
		if restores || len(difference.Changed) == 0 {
			continue
		}
		if err := v.checkHostsRemain(u, difference.NewHosts, running); err != nil {
			return err
		}
		setTemplate(u, saved.Template)
		v.stages[0] = append(v.stages[0], secrets...)
	}
	return nil
}

// checkHostsRemain fails if the present value of a workload's variable names a service that the restored release does not have.
func (v *version) checkHostsRemain(workload object, newHosts map[string]string, running map[key]object) error {
	restored := byKey(v.objects())
	for _, host := range slices.Sorted(maps.Keys(newHosts)) {
		service := key{apply.Service, workload.GetNamespace(), host}
		if running[service] != nil && restored[service] == nil {
			return fmt.Errorf("the variable %s of %s names the service %s, which the rollback would remove: "+
				"add --to %d --restore-variables, or deploy the earlier files", newHosts[host], workload.GetName(), host, v.rollback.Number)
		}
	}
	return nil
}

func variablesOf(u object) compose.Variables {
	return compose.Variables{Workload: u.GetName(), Template: templateOf(u), SecretTargets: u.GetAnnotations()[compose.SecretTargetsAnnotation]}
}

func (v *version) noteVariables(service string, d compose.Difference, restores bool) {
	note := func(format string, names []string) {
		if len(names) > 0 {
			v.remarks = append(v.remarks, fmt.Sprintf(format, service, strings.Join(names, ", ")))
		}
	}
	if restores {
		note("Warning: these variables of %s go back to what they were then: %s.", d.Changed)
	} else {
		// Without the number, a second rollback would go one release further back.
		flags := fmt.Sprintf("--to %d --restore-variables", v.rollback.Number)
		note("Note: these variables of %s have changed since, and keep their present values unless you add "+flags+": %s.", d.Changed)
	}
	note("Note: these variables of %s have been removed since, and come back: %s.", d.Removed)
	if d.InOtherCommand {
		v.remarks = append(v.remarks, "Warning: a command of "+service+" has changed since, so the variables in it get the values that they had then.")
	}
}

// checkRestorable fails if the old version lacks a PVC, Secret or ConfigMap, or if restoring it would delete PVCs.
func checkRestorable(v *version, live state) error {
	desired := byKey(v.objects())
	for _, u := range v.objects() {
		present := live.get(u)
		shrinks := present != nil && hasReplicas(u) && field[int64](u, "spec.replicas") < field[int64](present, "spec.replicas")
		if shrinks && deletesClaimsWhenScaled(u) {
			return fmt.Errorf("the rollback would scale %s down, which deletes its PVCs: deploy the earlier files if you want that", apply.Name(u))
		}
		needed := mountedClaims(u)
		if v.isCompose {
			spec := typedPodSpec(u)
			hasOnlyFilledAVolume := func(v corev1.Volume) bool { return v.Secret != nil && ptr.Deref(v.Secret.Optional, false) }
			spec.Volumes = slices.DeleteFunc(spec.Volumes, hasOnlyFilledAVolume)
			needed = append(needed, references(u.GetNamespace(), spec)...)
		}
		for _, k := range needed {
			if live.objects[k] == nil && desired[k] == nil {
				return fmt.Errorf("the earlier version of %s needs the %s, which has been deleted: deploy the earlier files instead", apply.Name(u), k)
			}
		}
	}
	return nil
}

func deletesClaimsWhenScaled(u object) bool {
	return field[string](u, "spec.persistentVolumeClaimRetentionPolicy.whenScaled") == "Delete"
}

// rollbackMayPrune reports whether a rollback deletes an object that the restored release does not have. It keeps tasks and their
// content, so that the next deploy does not run them again. A failed Job would run again anyway, and would be reported as a
// problem until then.
func (p *planner) rollbackMayPrune(live object) bool {
	if is(live, apply.Job) {
		return hasFailed(live) && live.GetNamespace() == p.project.record.namespace
	}
	if is(live, apply.Secret) && p.created.Has(keyOf(live)) {
		return p.project.history.isInReach(live)
	}
	isContent := p.isCompose && is(live, apply.ConfigMap)
	return p.project.history.mayRestore(live) && !isContent && !hasFinished(live)
}
