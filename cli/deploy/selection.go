package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
)

// selectServices decides which services a partial deploy covers: those that the user has named, the Jobs that they depend on, and
// their other dependencies unless those are running.
func (r *run) selectServices(ctx context.Context) error {
	if r.project.compose == nil && (r.Update || len(r.Services) > 0) {
		return errors.New("this directory has no Compose file: for manifests, change the files and run holt deploy")
	}
	if len(r.Services) == 0 {
		return nil
	}
	all := r.project.compose.Services()
	r.selected = sets.New[string]()
	for _, name := range r.Services {
		at := slices.IndexFunc(all, func(s compose.Service) bool { return s.Name == name || s.Workload == name })
		if at < 0 {
			return fmt.Errorf("the files have no active service %.80q: correct the name, or select its profile with --profile", name)
		}
		r.selected.Insert(all[at].Name)
	}
	needed := sets.New[string]()
	for _, s := range slices.Backward(all) {
		if needed.Has(s.Name) {
			isRunning, err := r.isRunning(ctx, s)
			if err != nil {
				return err
			}
			if !isRunning {
				r.selected.Insert(s.Name)
			}
		}
		if r.selected.Has(s.Name) {
			needed.Insert(s.DependsOn...)
		}
	}
	return nil
}

func (r *run) isRunning(ctx context.Context, s compose.Service) (bool, error) {
	if s.IsJob {
		return false, nil
	}
	for _, u := range []object{newObject(deploymentKind, r.project.namespace, s.Workload), newObject(daemonSetKind, r.project.namespace, s.Workload)} {
		live, err := r.cluster.Get(ctx, u)
		if err != nil {
			return false, explainForbidden(err)
		}
		if live != nil {
			return !isStopped(live), nil
		}
	}
	return false, nil
}

func (r *run) isSelected(service string) bool { return r.selected == nil || r.selected.Has(service) }

func (r *run) selectedServices() []compose.Service {
	return slices.DeleteFunc(r.project.compose.Services(), func(s compose.Service) bool { return !r.isSelected(s.Name) })
}

// neededBuilds returns the builds of the selected services and of their base images, each after its bases.
func (r *run) neededBuilds() []*build {
	if r.DryRun || len(r.builds) == 0 {
		return nil
	}
	needed := sets.New[string]()
	for _, s := range r.selectedServices() {
		needed.Insert(s.Builders...)
	}
	for _, b := range slices.Backward(r.builds) {
		for _, base := range b.bases {
			if needed.Has(b.Service) {
				needed.Insert(base.Service)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(r.builds), func(b *build) bool { return !needed.Has(b.Service) })
}

// keepSelected removes the objects that only other services need from r.stages.
func (r *run) keepSelected() {
	if r.selected == nil {
		return
	}
	workloads := sets.New[string]()
	for _, s := range r.selectedServices() {
		workloads.Insert(s.Workload)
	}
	kept := sets.New(key{secretKind, r.project.namespace, compose.KeySecret})
	for _, u := range r.objects() {
		if !is(u, apply.Namespace) && !servesAny(u, workloads) {
			continue
		}
		kept.Insert(keyOf(u))
		kept.Insert(mountedClaims(u)...)
		for used := range uses([]object{u}) {
			kept.Insert(used)
		}
	}
	for i, stage := range r.stages {
		r.stages[i] = slices.DeleteFunc(stage, func(u object) bool { return !kept.Has(keyOf(u)) })
	}
}

// servesAny reports whether a translated object is one of the workloads, or leads traffic to one. The policy of a network serves
// all its members.
func servesAny(u object, workloads sets.Set[string]) bool {
	isServiceOf := func(name, suffix string) bool {
		return slices.ContainsFunc(workloads.UnsortedList(), func(workload string) bool { return name == compose.ServiceName(workload, suffix) })
	}
	switch {
	case isWorkload(u):
		return workloads.Has(u.GetLabels()[compose.ServiceLabel])
	case is(u, serviceKind):
		spec := typed[corev1.Service](u.Object).Spec
		alias, _, _ := strings.Cut(spec.ExternalName, ".")
		return workloads.Has(spec.Selector[compose.ServiceLabel]) || isServiceOf(alias, "vip")
	case is(u, policyKind):
		own := typed[networkingv1.NetworkPolicy](u.Object).Spec.PodSelector.MatchLabels[compose.ServiceLabel]
		return own == "" || workloads.Has(own)
	case is(u, ingressKind):
		return slices.ContainsFunc(typed[networkingv1.Ingress](u.Object).Spec.Rules, func(rule networkingv1.IngressRule) bool {
			return rule.HTTP != nil && slices.ContainsFunc(rule.HTTP.Paths, func(p networkingv1.HTTPIngressPath) bool {
				return p.Backend.Service != nil && isServiceOf(p.Backend.Service.Name, "site")
			})
		})
	}
	return false
}

// removedServices returns the live workloads that the files no longer have.
func (r *run) removedServices(members []object) []object {
	services := r.project.compose.Services()
	return slices.DeleteFunc(members, func(live object) bool {
		return !isWorkload(live) || slices.ContainsFunc(services, func(s compose.Service) bool { return s.Workload == live.GetLabels()[compose.ServiceLabel] })
	})
}
