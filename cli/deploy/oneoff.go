package deploy

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
)

// oneOffLabel marks the pod of a one-off command, and its NetworkPolicy. Its value is the project's name.
const oneOffLabel = "holt.dev/one-off-of"

// Command is a one-off command.
type Command struct {
	Service string
	// Entrypoint replaces the service's entrypoint, and Args its command.
	Entrypoint string
	Args       []string
	Terminal   bool
}

// RunOnce calls start with a pod that runs a command in a service's image and environment. start must create the pod and wait for
// it. RunOnce then deletes it.
func (d *Deployed) RunOnce(ctx context.Context, c Command, start func(*corev1.Pod) error) (err error) {
	live := d.state()
	workloads, err := d.workloads(live, []string{c.Service})
	if err != nil {
		return err
	}
	newest := slices.MaxFunc(workloads, func(a, b object) int { return a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time) })
	pod := d.oneOffPod(servingVersion(live.workload(newest)), c)
	defer func() {
		cleaning, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		err = errors.Join(err, d.deleteOneOff(cleaning, podObject(pod)), d.deleteOneOff(cleaning, newObject(policyKind, pod.Namespace, pod.Name)))
	}()
	if err := d.isolateLikeService(ctx, pod, serviceName(newest)); err != nil {
		return err
	}
	return start(pod)
}

// servingVersion returns a workload with the template of its old pods, for as long as a guard holds the new one back.
func servingVersion(w workload) object {
	at := slices.IndexFunc(w.revisions, func(u object) bool { return !guard.StateOf(u.GetAnnotations()).IsUnproven() })
	if at < 0 || conditionStatus(w.live, string(guard.Condition)) == nil {
		return w.live
	}
	serving := w.live.DeepCopy()
	field[map[string]any](serving, "spec")["template"] = podTemplate(w.revisions[at])
	return serving
}

// oneOffPod returns a pod without the service's labels, so that no Service sends it traffic.
func (d *Deployed) oneOffPod(workload object, c Command) *corev1.Pod {
	pod := &corev1.Pod{Spec: *typedPodSpec(workload)}
	pod.Namespace = workload.GetNamespace()
	pod.Name = compose.ServiceName(serviceName(workload), "run-"+strings.ToLower(rand.Text()[:5]))
	pod.Labels = map[string]string{oneOffLabel: d.name, "run": pod.Name}
	template := templateOf(workload)
	pod.Annotations = template.Annotations
	delete(pod.Annotations, composepod.MayFinishAnnotation)
	if group := template.Labels[compose.VolumesLabel]; group != "" { // its affinity needs that if no other pod is running
		pod.Labels[compose.VolumesLabel] = group
	}
	for _, claim := range typed[appsv1.StatefulSet](workload.Object).Spec.VolumeClaimTemplates { // those of its first pod
		source := &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name + "-" + workload.GetName() + "-0"}
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: claim.Name, VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: source}})
	}
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	pod.Spec.Containers = pod.Spec.Containers[:1]
	delete(pod.Spec.NodeSelector, stoppedAnnotation)

	container := &pod.Spec.Containers[0]
	container.Ports = nil
	container.Lifecycle = nil
	container.StartupProbe = nil
	container.ReadinessProbe = nil
	container.LivenessProbe = nil
	container.Stdin = true
	container.StdinOnce = true
	container.TTY = c.Terminal
	switch {
	case c.Entrypoint != "":
		container.Command = compose.Literals([]string{c.Entrypoint})
		container.Args = compose.Literals(c.Args)
	case len(c.Args) == 0:
	case workload.GetAnnotations()[compose.NoEntrypointAnnotation] != "":
		container.Command = compose.Literals(c.Args)
	default:
		container.Args = compose.Literals(c.Args)
	}
	return pod
}

// isolateLikeService keeps the pod from reaching the outside if the service must not.
func (d *Deployed) isolateLikeService(ctx context.Context, pod *corev1.Pod, service string) error {
	present := d.state()
	live := present.objects[key{policyKind, pod.Namespace, "service-" + service}]
	if live == nil {
		return present.forbidden[policyKind]
	}
	if !slices.Contains(typed[networkingv1.NetworkPolicy](live.Object).Spec.PolicyTypes, networkingv1.PolicyTypeEgress) {
		return nil
	}
	policy := newObject(policyKind, pod.Namespace, pod.Name)
	policy.SetLabels(map[string]string{oneOffLabel: d.name})
	policy.Object["spec"] = map[string]any{
		"podSelector": map[string]any{"matchLabels": map[string]any{"run": pod.Name}},
		"policyTypes": []any{string(networkingv1.PolicyTypeEgress)},
		"egress":      field[[]any](live, "spec.egress"),
	}
	return d.cluster.Apply(ctx, policy)
}

// deleteOneOff deletes a pod or a policy, if it exists and belongs to a one-off command.
func (d *Deployed) deleteOneOff(ctx context.Context, u object) error {
	live, err := d.get(ctx, u)
	if live == nil || live.GetLabels()[oneOffLabel] != d.name {
		return err
	}
	return d.cluster.Delete(ctx, live, metav1.DeletePropagationBackground)
}

// oneOffs returns the objects of the one-off commands that are running, or whose holt was killed.
func (p project) oneOffs(live state) []object {
	return live.where(func(u object) bool { return is(u, apply.Pod, policyKind) && u.GetLabels()[oneOffLabel] == p.name })
}
