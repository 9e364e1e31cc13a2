package deploy

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// skipBackOff recreates the crashed pods of an unchanged Compose service if another service has become ready since they crashed.
// They may have lacked only that service, and their next restart can be minutes away. It does so at most once for each service.
func (r *run) skipBackOff(ctx context.Context, w workload) error {
	k := keyOf(w.live)
	crashed := slices.DeleteFunc(slices.Clone(w.pods), func(pod *corev1.Pod) bool { return crashTime(pod).IsZero() })
	isService := isStoppable(w.live) && isComposeService(w.live)
	isChanged := r.changed.Has(k.String())
	if len(crashed) == 0 || !isService || isChanged || r.skippedBackOff[k] {
		return nil
	}
	ready, err := r.readyPods(ctx)
	if err != nil {
		return err
	}
	delete(ready, w.live.GetName())
	lastChange := lastReadyTime(ready)
	crashed = slices.DeleteFunc(crashed, func(pod *corev1.Pod) bool { return lastChange.Before(crashTime(pod)) })
	if len(crashed) == 0 {
		return nil
	}
	r.skippedBackOff[k] = true
	r.say("Restarting %s, because another service has become ready since it crashed.", apply.Name(w.live))
	return r.deletePods(ctx, crashed)
}

// crashTime returns when a Compose service's container failed, if it is now waiting for its restart. Otherwise it returns zero.
func crashTime(pod *corev1.Pod) time.Time {
	for _, s := range pod.Status.ContainerStatuses {
		last := s.LastTerminationState.Terminated
		if s.State.Waiting != nil && last != nil && last.ExitCode != 0 {
			return last.FinishedAt.Time
		}
	}
	return time.Time{}
}

// lastReadyTime returns when the last of the pods became ready.
func lastReadyTime(ready map[string][]*corev1.Pod) (last time.Time) {
	for _, pods := range ready {
		for _, pod := range pods {
			if since := podutil.Condition(pod, corev1.PodReady).LastTransitionTime.Time; since.After(last) {
				last = since
			}
		}
	}
	return last
}

// deletePods leaves a pod alone if another one has taken its name.
func (r *run) deletePods(ctx context.Context, pods []*corev1.Pod) error {
	for _, pod := range pods {
		u := newObject(podKind, pod.Namespace, pod.Name)
		u.SetUID(pod.UID)
		if err := r.cluster.Delete(ctx, u, metav1.DeletePropagationBackground); err != nil {
			return err
		}
	}
	return nil
}
