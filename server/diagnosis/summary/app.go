package summary

import (
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
)

// maxWord bounds a short text that a node or a user writes, in characters.
const maxWord = 256

// PodOf summarizes a pod. The registry has kubectl's columns.
func PodOf(v fsm.View, reg *kinds.Registry, o *fsm.Object, state apps.State) Pod {
	pod := o.Value.(*corev1.Pod)
	out := Pod{App: apps.ID(apps.Of(v, o)), Node: pod.Spec.NodeName, State: state, Restarts: restarts(pod)}
	if state != apps.Ready {
		const statusColumn = 1
		out.Reason = plaintext.ShortLine(fmt.Sprint(reg.ByStore(o.Resource).Row(pod, time.Time{})[statusColumn]), maxWord)
	}
	return out
}

func restarts(pod *corev1.Pod) (n int) {
	for _, all := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
		for i := range all {
			n += int(all[i].RestartCount)
		}
	}
	return n
}

// AppOf summarizes an app, without its hosts.
func AppOf(v fsm.View, o *fsm.Object, s apps.Status, usage Usage) App {
	out := App{Health: s.Health, Level: holtapi.Level(s.Health), Ready: s.Ready, Desired: s.Desired, Images: Images(apps.Template(o.Value)), Changed: apps.SpecChanged(o.Value)}
	running := slices.DeleteFunc(apps.Pods(v, o), podrules.HasEnded)
	for _, pod := range running {
		use := usage.Pod(pod)
		requests := podrules.ReadHeldRequests(pod)
		out.Restarts += restarts(pod)
		out.CPU.Used += use.CPU
		out.Memory.Used += use.Memory
		out.CPU.Requested += requests.Cpu().AsApproximateFloat64()
		out.Memory.Requested += requests.Memory().AsApproximateFloat64()
	}
	if cronJob, ok := o.Value.(*batchv1.CronJob); ok {
		out.Schedule = plaintext.ShortLine(cronJob.Spec.Schedule, maxWord)
		out.Suspended = ptr.Deref(cronJob.Spec.Suspend, false)
	}
	out.CPU.Limit = limit(running, corev1.ResourceCPU)
	out.Memory.Limit = limit(running, corev1.ResourceMemory)
	out.CPU = out.CPU.rounded()
	out.Memory = out.Memory.rounded()
	return out
}

// limit returns the sum of the pods' limits, or zero if any pod has no limit.
func limit(pods []*corev1.Pod, name corev1.ResourceName) (sum float64) {
	for _, pod := range pods {
		q := podrules.EnforcedLimit(&pod.Spec, name)
		if q.IsZero() {
			return 0
		}
		sum += q.AsApproximateFloat64()
	}
	return sum
}

// Images returns the distinct images of the containers and sidecars.
func Images(t *corev1.PodTemplateSpec) []string {
	const maxImages = 20
	images := []string{}
	for c := range podrules.ContainersAndSidecars(&t.Spec) {
		if image := plaintext.ShortLine(c.Image, maxWord); len(images) < maxImages && !slices.Contains(images, image) {
			images = append(images, image)
		}
	}
	return images
}

// VisibleID returns the app's ID, or "" if the key is zero or the user may not list the app.
func VisibleID(app fsm.Key, may rights.May) string {
	if app.Name == "" || !may.List(app.Resource, app.Namespace) {
		return ""
	}
	return apps.ID(app)
}
