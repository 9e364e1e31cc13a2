package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/sleep"
)

// refreshProxies restarts the proxies whose backends have new addresses, because nginx and others look up a name only once.
// It runs right after a stage, while the backends' old pods are still draining.
func (r *run) refreshProxies(ctx context.Context, stage []object) error {
	if !slices.ContainsFunc(stage, func(u object) bool { return isStoppable(u) && isComposeService(u) }) {
		return nil
	}
	restarted := map[key]bool{}
	for { // a proxy may be the backend of another
		outdated, err := r.outdatedProxies(ctx)
		outdated = slices.DeleteFunc(outdated, func(p outdatedProxy) bool { return restarted[keyOf(p.live)] })
		if err != nil || len(outdated) == 0 {
			return err
		}
		var rolling []object
		for _, proxy := range outdated {
			restarted[keyOf(proxy.live)] = true
			if err := r.restartProxy(ctx, proxy); err != nil {
				return err
			}
			if rolledOut(proxy.live) {
				rolling = append(rolling, r.asInFiles(proxy.live))
			}
		}
		if err := r.awaitWorkloads(ctx, rolling); err != nil {
			return fmt.Errorf("%w; until a proxy has restarted, it may send requests to pods that are gone", err)
		}
	}
}

// restartProxy starts a rollout. If the proxy's last rollout is stuck, a new one would not replace the pods that are serving, so
// it recreates those instead.
func (r *run) restartProxy(ctx context.Context, proxy outdatedProxy) error {
	name := apply.Name(proxy.live)
	unkept, err := r.unkeptVolumes(ctx, replacement{live: proxy.live})
	if err != nil {
		r.warnOfUnreadImage(proxy.live, err)
	}
	if len(unkept) > 0 {
		return fmt.Errorf("%s must restart to find its backends, but that would delete the data in a VOLUME of its image: run holt deploy", name)
	}
	if len(proxy.stopped) > 0 && !rolledOut(proxy.live) {
		return fmt.Errorf("%s may be using the address of an old pod, but might not start again while %s is stopped: run %s",
			name, strings.Join(proxy.stopped, ", "), r.projectCommand("start"))
	}
	if !rolledOut(proxy.live) && !is(proxy.live, deploymentKind) {
		return fmt.Errorf("%s cannot be restarted, because its last rollout has not finished: fix it, or roll the project back", name)
	}
	r.say("Restarting %s, so that it finds the new addresses of its backends.", name)
	if len(proxy.stopped) > 0 {
		r.say("Warning: it may not start while %s is stopped.", strings.Join(proxy.stopped, ", "))
	}
	if rolledOut(proxy.live) {
		template := annotationPatch(map[string]any{guard.RefreshAnnotation: time.Now().Format(time.RFC3339Nano)})
		return r.patch(ctx, proxy.live, map[string]any{"spec": map[string]any{"template": template}})
	}
	return r.recreatePods(ctx, proxy)
}

// recreatePods deletes a proxy's outdated pods, and waits until their ReplicaSet has brought them back.
func (r *run) recreatePods(ctx context.Context, proxy outdatedProxy) error {
	if err := r.deletePods(ctx, proxy.pods); err != nil {
		return err
	}
	began := time.Now()
	for time.Since(began) < r.Patience && sleep.For(ctx, pollInterval) {
		ready, err := r.readyPods(ctx)
		if err != nil || len(ready[proxy.live.GetName()]) >= proxy.readyCount {
			return err
		}
	}
	return fmt.Errorf("%s has not come back within the --patience after its restart: run %s", apply.Name(proxy.live), r.command("why", proxy.live))
}

// readyPods returns the ready pods of the Compose services, by workload.
func (r *run) readyPods(ctx context.Context) (map[string][]*corev1.Pod, error) {
	pods, err := r.activePods(ctx, r.record.namespace, compose.ServiceLabel)
	for workload, active := range pods {
		pods[workload] = slices.DeleteFunc(active, func(pod *corev1.Pod) bool { return !podutil.Ready(pod) })
	}
	return pods, err
}

// asInFiles returns the version of a live object that this run applies, or else the live one.
func (r *run) asInFiles(live object) object {
	for _, u := range r.objects() {
		if keyOf(u) == keyOf(live) {
			return u
		}
	}
	return live
}

// proxiesOf returns the workloads in the files that may keep the address of a backend.
func (r *run) proxiesOf(backend object) (proxies []object) {
	if !is(backend, deploymentKind, daemonSetKind) {
		return nil
	}
	for k, list := range r.backends {
		if slices.Contains(splitNames(list), backend.GetName()) {
			proxies = append(proxies, newObject(k.kind, k.namespace, k.name))
		}
	}
	slices.SortFunc(proxies, func(a, b object) int { return strings.Compare(a.GetName(), b.GetName()) })
	return proxies
}

// noteBackends must be called while the run still has the objects of all services.
func (r *run) noteBackends() {
	r.backends = map[key]string{}
	for _, u := range r.objects() {
		r.backends[keyOf(u)] = u.GetAnnotations()[compose.BackendsAnnotation]
	}
}

// announceRestarts adds to the plan the proxies that do not change themselves, but whose backends do.
func (r *run) announceRestarts(ctx context.Context) error {
	for _, backend := range r.objects() {
		if r.live[keyOf(backend)] == nil || !r.changed.Has(keyOf(backend).String()) {
			continue
		}
		for _, proxy := range r.proxiesOf(backend) {
			live, err := r.cluster.Get(ctx, proxy) // a partial deploy has not read it
			if err != nil {
				return err
			}
			if live != nil && !isStopped(live) && !r.changed.Has(keyOf(proxy).String()) {
				r.say("Note: %s will be restarted if %s gets new pods.", apply.Name(proxy), apply.Name(backend))
			}
		}
	}
	return nil
}

// warnOfUnwatchedBackend follows a failed wait, after which a backend's rollout continues with nothing to restart its proxies.
func (r *run) warnOfUnwatchedBackend(backend object) {
	for _, proxy := range r.proxiesOf(backend) {
		r.say("Warning: if the rollout of %s finishes later, %s will keep the old pod's address and fail its requests. To fix that, run: %s",
			apply.Name(backend), apply.Name(proxy), r.projectCommand("start"))
	}
}
