package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
)

// selection has the names of the Compose services that a partial deploy covers. It is nil for the whole project.
type selection map[string]bool

func (s selection) has(service string) bool { return s == nil || s[service] }

// names returns the services as history.Unfinished has them.
func (s selection) names() []string {
	if s == nil {
		return []string{wholeProject}
	}
	return slices.Sorted(maps.Keys(s))
}

func (s selection) services(files *compose.Project) []compose.Service {
	return slices.DeleteFunc(files.Services(), func(service compose.Service) bool { return !s.has(service.Name) })
}

func (s selection) workloads(files *compose.Project) sets.Set[string] {
	names := sets.New[string]()
	for _, service := range s.services(files) {
		names.Insert(service.Workload)
	}
	return names
}

// selectServices selects the named services, the Jobs that they depend on, and their other dependencies unless those are running.
func selectServices(files *compose.Project, names []string, live state) (selection, error) {
	if len(names) == 0 {
		return nil, nil
	}
	all := files.Services()
	selected := selection{}
	for _, name := range names {
		at := slices.IndexFunc(all, func(s compose.Service) bool { return s.Name == name || s.Workload == name })
		if at < 0 {
			return nil, fmt.Errorf("the files have no active service %.80q: correct the name, or select its profile with --profile", name)
		}
		selected[all[at].Name] = true
	}
	needed := sets.New[string]()
	for _, s := range slices.Backward(all) {
		present := live.service(files.Namespace, s.Workload)
		isRunning := !s.IsJob && present != nil && !isStopped(present) && !hasFinished(present)
		if needed.Has(s.Name) && !isRunning {
			selected[s.Name] = true
		}
		if selected[s.Name] {
			needed.Insert(s.DependsOn...)
		}
	}
	return selected, nil
}

// filter removes the objects that only other services need from the stages.
func (s selection) filter(files *compose.Project, stages [][]object) {
	if s == nil {
		return
	}
	workloads := s.workloads(files)
	kept := sets.New(key{apply.Secret, files.Namespace, compose.KeySecret})
	for _, u := range slices.Concat(stages...) {
		isShared := is(u, apply.Namespace, policyKind) && serviceOf(u) == ""
		if isShared || servesAny(u, workloads) {
			kept.Insert(keyOf(u))
			kept.Insert(mountedClaims(u)...)
			kept.Insert(references(u.GetNamespace(), typedPodSpec(u))...)
		}
	}
	for i, stage := range stages {
		stages[i] = slices.DeleteFunc(stage, func(u object) bool { return !kept.Has(keyOf(u)) })
	}
}

// serviceOf returns the workload name of the Compose service to which a translated object belongs. It returns "" for the objects
// that services can share.
func serviceOf(u object) string {
	switch {
	case is(u, apply.Service) && aliasTarget(u) != "":
		return strings.TrimSuffix(aliasTarget(u), "-vip")
	case is(u, apply.Service):
		return typed[corev1.Service](u.Object).Spec.Selector[compose.ServiceLabel]
	case is(u, policyKind):
		return typed[networkingv1.NetworkPolicy](u.Object).Spec.PodSelector.MatchLabels[compose.ServiceLabel]
	case apply.PodSpec(u) != nil, is(u, autoscalerKind):
		return u.GetLabels()[compose.ServiceLabel]
	}
	return ""
}

// servesAny reports whether a translated object is one of the workloads, or leads traffic to one.
func servesAny(u object, workloads sets.Set[string]) bool {
	for workload := range workloads {
		isItsSite := func(rule networkingv1.IngressRule) bool {
			return rule.HTTP != nil && slices.ContainsFunc(rule.HTTP.Paths, func(p networkingv1.HTTPIngressPath) bool {
				return p.Backend.Service != nil && p.Backend.Service.Name == compose.ServiceName(workload, "site")
			})
		}
		if is(u, apply.Ingress) && slices.ContainsFunc(typed[networkingv1.Ingress](u.Object).Spec.Rules, isItsSite) {
			return true
		}
		if aliasTarget(u) == compose.ServiceName(workload, "vip") { // a long name has been shortened
			return true
		}
	}
	return workloads.Has(serviceOf(u))
}
