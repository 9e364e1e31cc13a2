package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// A node pulls a tag only once, so the same tag can be a different image on each node. Only a pod's status says which one it runs.

// activePods returns the selected pods of Compose services that have neither finished nor been deleted, by workload.
func (r *run) activePods(ctx context.Context, namespace, selector string) (map[string][]*corev1.Pod, error) {
	all, err := r.cluster.List(ctx, podKind, selector, namespace)
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, err
	}
	pods := map[string][]*corev1.Pod{}
	for _, u := range all {
		if pod := typed[corev1.Pod](u.Object); podutil.Active(pod) {
			workload := pod.Labels[compose.ServiceLabel]
			pods[workload] = append(pods[workload], pod)
		}
	}
	return pods, nil
}

// volumesOf returns the VOLUMEs of the images that the pods run. With an error, it still returns those that it could read.
func (r *run) volumesOf(ctx context.Context, pods []*corev1.Pod) ([]string, error) {
	volumes := sets.New[string]()
	asked := sets.New[string]()
	var firstErr error
	for _, pod := range pods {
		main := pod.Spec.Containers[0]
		at := slices.IndexFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.Name == main.Name && s.ImageID != "" })
		if at < 0 || asked.Has(pod.Status.ContainerStatuses[at].ImageID) {
			continue
		}
		id := pod.Status.ContainerStatuses[at].ImageID
		asked.Insert(id)
		q := imageQuery{image: main.Image, node: pod.Spec.NodeName}
		if !strings.Contains(main.Image, "@") && strings.Contains(id, "@") {
			q.image = id
		}
		settings, err := r.lookUpImage(ctx, q)
		volumes.Insert(settings.Volumes...)
		if firstErr == nil {
			firstErr = err
		}
	}
	return sets.List(volumes), firstErr
}

func (r *run) warnOfUnreadImage(live object, err error) {
	r.say("Warning: Holt cannot tell whether %s has data in a VOLUME without a PVC, because its image cannot be read: %v", apply.Name(live), err)
}

// checkPlannedVolumes fails if a service runs an image with a VOLUME that the plan did not know, and that therefore has no PVC.
func (r *run) checkPlannedVolumes(ctx context.Context) error {
	for _, u := range r.objects() {
		planned, isPlanned := r.plannedVolumes[u.GetName()]
		if !isPlanned || !is(u, deploymentKind, daemonSetKind) {
			continue
		}
		live, err := r.cluster.Get(ctx, u)
		if err != nil {
			return err
		}
		if live == nil {
			continue
		}
		unkept, err := r.unkeptVolumes(ctx, replacement{live: live})
		if err != nil {
			r.warnOfUnreadImage(live, err)
		}
		for _, dir := range unkept {
			if !slices.Contains(planned, dir) {
				return fmt.Errorf("%s is running, but would lose the data in %s, because its node's version of the image has a VOLUME there "+
					"that the plan did not see: deploy again with --discard-image-volumes before you use it", apply.Name(u), dir)
			}
		}
	}
	return nil
}
