package deploy

import (
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/compose"
)

// outdatedProxy is a proxy with pods that are older than an address of one of its backends.
type outdatedProxy struct {
	live object
	pods []*corev1.Pod
	// readyCount is the number of its ready pods, including those that are not outdated.
	readyCount int
	// stopped names the backends that are stopped. nginx does not start while one of its backends has no address.
	stopped []string
}

func (r *run) outdatedProxies(ctx context.Context) (outdated []outdatedProxy, err error) {
	workloads, err := r.listOwn(ctx, deploymentKind, daemonSetKind)
	if err != nil {
		return nil, err
	}
	proxies := slices.DeleteFunc(slices.Clone(workloads), func(u object) bool { return len(r.backendsOf(u, workloads))+len(fixedBackendsOf(u)) == 0 })
	if len(proxies) == 0 {
		return nil, nil
	}
	services, err := r.listOwn(ctx, serviceKind)
	if err != nil {
		return nil, err
	}
	ready, err := r.readyPods(ctx)
	if err != nil {
		return nil, err
	}
	for _, proxy := range proxies {
		moving := r.backendsOf(proxy, workloads)
		var changes []time.Time
		for _, name := range slices.Concat(moving, fixedBackendsOf(proxy)) {
			changes = append(changes, addressChanges(name, ready[name], services, slices.Contains(moving, name))...)
		}
		for _, backend := range workloads {
			if slices.Contains(moving, backend.GetName()) && len(ready[backend.GetName()]) > 0 && r.hasScaledDown(backend) {
				changes = append(changes, lastDeployedChange(backend))
			}
		}
		serving := ready[proxy.GetName()]
		isCurrent := func(pod *corev1.Pod) bool { return !slices.ContainsFunc(changes, pod.CreationTimestamp.Time.Before) }
		older := slices.DeleteFunc(slices.Clone(serving), isCurrent)
		if len(older) > 0 {
			outdated = append(outdated, outdatedProxy{live: proxy, pods: older, readyCount: len(serving), stopped: stoppedAmong(workloads, moving)})
		}
	}
	return outdated, nil
}

// hasScaledDown reports whether this run has lowered the replicas of a live workload. The pods that are left do not show that.
func (r *run) hasScaledDown(live object) bool {
	before := r.live[keyOf(live)]
	return before != nil && field[int64](live, "spec.replicas") < field[int64](before, "spec.replicas")
}

// listOwn returns the project's objects of some kinds in its own namespace. It skips the kinds that the user may not list.
func (r *run) listOwn(ctx context.Context, kinds ...schema.GroupKind) (all []object, err error) {
	for _, kind := range kinds {
		list, err := r.cluster.List(ctx, kind, partOfLabel+"="+r.record.id(), r.record.namespace)
		if err != nil && !apierrors.IsForbidden(err) {
			return nil, err
		}
		all = append(all, list...)
	}
	return all, nil
}

// addressChanges returns the times at which one of a backend's names began to resolve to something new. mayMove says that the
// proxy was deployed for a backend without a fixed address.
//
// The live Services have the last word, because a failed deploy may have changed them without reaching the proxy. They change when
// the backend gains or loses its fixed address, or takes over an alias.
func addressChanges(backend string, ready []*corev1.Pod, services []object, mayMove bool) (times []time.Time) {
	if len(ready) == 0 { // a restarted proxy would find nothing
		return nil
	}
	for _, service := range services {
		isName := isHeadless(service) || field[string](service, "spec.externalName") != ""
		if isName && servesAny(service, sets.New(backend)) {
			times = append(times, lastDeployedChange(service))
			mayMove = mayMove || isHeadless(service)
		}
	}
	if mayMove {
		for _, pod := range ready {
			times = append(times, pod.CreationTimestamp.Time)
		}
	}
	return times
}

// lastDeployedChange returns when a deploy last changed a live object, by the server's clock.
func lastDeployedChange(live object) time.Time {
	for _, entry := range live.GetManagedFields() {
		if entry.Manager == manager && entry.Time != nil {
			return entry.Time.Time
		}
	}
	return live.GetCreationTimestamp().Time
}

func isHeadless(service object) bool {
	return field[string](service, "spec.clusterIP") == corev1.ClusterIPNone
}

// fixedBackendsOf returns the names of the backends that had a fixed address when a proxy was deployed.
func fixedBackendsOf(live object) []string {
	return splitNames(typed[corev1.PodTemplateSpec](podTemplate(live)).Annotations[compose.FixedBackendsAnnotation])
}

func splitNames(list string) []string {
	return strings.FieldsFunc(list, func(c rune) bool { return c == ',' })
}

func stoppedAmong(workloads []object, names []string) (stopped []string) {
	for _, u := range workloads {
		if slices.Contains(names, u.GetName()) && isStopped(u) && !hasFinished(u) {
			stopped = append(stopped, u.GetName())
		}
	}
	return stopped
}

// backendsOf returns the names of a proxy's backends without a fixed address. The files may know of new ones, and the live object
// of those whose addresses its pods still have. If there are no files, a proxy that v0.3.0 has deployed may use any of the
// other workloads.
func (r *run) backendsOf(live object, workloads []object) (names []string) {
	inFiles, isInFiles := r.backends[keyOf(live)]
	if isInFiles || !predatesStages(live) {
		return splitNames(inFiles + "," + live.GetAnnotations()[compose.BackendsAnnotation])
	}
	for _, other := range workloads {
		if looksLikeProxy(live) && !looksLikeProxy(other) {
			names = append(names, other.GetName())
		}
	}
	return names
}

func looksLikeProxy(u object) bool {
	if !isComposeService(u) {
		return false
	}
	c := typed[corev1.PodSpec](podSpec(u)).Containers[0]
	return compose.NamesProxy(slices.Concat([]string{c.Name, c.Image}, c.Command, c.Args))
}
