package diagnosis

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/problem"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// A running container still counts as crashing if it has restarted manyRestarts times and last exited within recentExit.
const (
	manyRestarts = 3
	recentExit   = 2 * time.Minute
)

// waitingAdvice matches Kubernetes' reasons and messages, and the errors of registries and of Go's network packages.
var waitingAdvice = []advice{
	{"InvalidImageName", "fix the image name"},
	{"ErrImageNeverPull", "fix the image name, import the image on the node with holt image import, or change imagePullPolicy"},
	{"x509", "set ca_file for the registry in the node's registries.yaml"},
	{"Too Many Requests", "add imagePullSecrets, or use a mirror"},
	{"dial tcp", "fix the image name; if it is right, make sure that the node can reach the registry, or use a mirror or holt image import"},
	{"ImagePull", "fix the image name and tag; for a private image, add imagePullSecrets"},
	{"runAsNonRoot", "set runAsUser to a number other than 0, or remove runAsNonRoot"},
	{"find key", reasonAdvice[problem.EnvKeyMissing]},
	{"not found", "create the missing object in the pod's namespace, fix its name, or mark it optional"},
	{"", "fix the container's spec; the agent retries automatically"},
}

// containers yields the containers that have a status. Names come from the spec, because a node writes the status and
// could put anything into a suggested command.
func containers(pod *corev1.Pod) iter.Seq2[*corev1.Container, *corev1.ContainerStatus] {
	return func(yield func(*corev1.Container, *corev1.ContainerStatus) bool) {
		each := func(all []corev1.Container, statuses []corev1.ContainerStatus) bool {
			for i := range all {
				at := slices.IndexFunc(statuses, func(s corev1.ContainerStatus) bool { return s.Name == all[i].Name })
				if at >= 0 && !yield(&all[i], &statuses[at]) {
					return false
				}
			}
			return true
		}
		if each(pod.Spec.InitContainers, pod.Status.InitContainerStatuses) {
			each(pod.Spec.Containers, pod.Status.ContainerStatuses)
		}
	}
}

func (v visit) container(pod *corev1.Pod, c *corev1.Container, s *corev1.ContainerStatus) {
	waiting := s.State.Waiting
	end := s.State.Terminated
	last := s.LastTerminationState.Terminated
	switch {
	case waiting != nil && last != nil && (waiting.Reason == "CrashLoopBackOff" || waiting.Reason == "RunContainerError"):
		v.fail(describeExit(c, loopVerb(last), last), exitAdvice(c, last), logs(pod, c, last, " --previous"))
	case apps.CannotStart(s):
		message, reason := problem.CutTag(waiting.Message)
		if reason == problem.ImageNotPushed { // the agent's message would repeat the next step
			message = "image " + c.Image + " not found in the cluster's registry"
		}
		cause := whyapi.Joined(waiting.Reason, message)
		next := adviceForProblem(reason, cause, legacyWaitingAdvice, waitingAdvice)
		v.fail(whyapi.Joined("container "+c.Name, cause), next, v.kubectl("describe"))
	case end != nil && end.ExitCode != 0:
		v.fail(describeExit(c, "exited", end), exitAdvice(c, end), logs(pod, c, end, ""))
	case end != nil, last == nil:
	case s.RestartCount >= manyRestarts && v.Now.Sub(last.FinishedAt.Time) < recentExit:
		v.add(errorIf(!s.Ready), describeExit(c, loopVerb(last), last), exitAdvice(c, last), logs(pod, c, last, " --previous"))
	case v.Live && (waiting != nil || v.Now.Before(apps.RecoversAt(s))):
		v.add(errorIf(!s.Ready), describeExit(c, "exited", last), exitAdvice(c, last), logs(pod, c, last, " --previous"))
	default:
		exit := describeExit(c, "last exited at "+last.FinishedAt.UTC().Format(time.RFC3339), last)
		v.note("%s; its restart count is %d", exit, s.RestartCount)
	}
}

// loopVerb describes a container that is restarted again and again. An exit with code 0 is not a crash.
func loopVerb(last *corev1.ContainerStateTerminated) string {
	if last.ExitCode == 0 {
		return "keeps exiting"
	}
	return "keeps crashing"
}

// describeExit returns a text such as "container web keeps crashing (exit code 137): OOMKilled".
func describeExit(c *corev1.Container, verb string, end *corev1.ContainerStateTerminated) string {
	summary := fmt.Sprintf("container %s %s (exit code %d)", c.Name, verb, end.ExitCode)
	reason := end.Reason
	if reason == "Error" { // says no more than the exit code
		reason = ""
	}
	return whyapi.Joined(summary, reason, end.Message)
}

func exitAdvice(c *corev1.Container, end *corev1.ContainerStateTerminated) string {
	switch limit := c.Resources.Limits.Memory(); {
	case end.Reason == "OOMKilled" && !limit.IsZero():
		return "raise the container's memory limit of " + limit.String() + ", or make the program use less memory"
	case end.Reason == "OOMKilled":
		return "set a memory request that covers what the program needs, or free memory on the node"
	case end.Reason == "Fenced", end.Reason == "ShimDied":
		return "check the pod's node: it lost contact with the cluster, rebooted, or killed the pod's shim"
	case end.Reason == "StartError":
		return "fix the container's command, or use an image that contains it"
	case strings.Contains(end.Message, " probe"): // the kubelet's wording
		return "fix the probe's port and path, or give the program more time with a startupProbe"
	case end.ExitCode == 0:
		return "make the program run in the foreground, or use a Job if it is meant to exit"
	}
	return "check the program's logs, and fix its arguments or settings"
}

func logs(pod *corev1.Pod, c *corev1.Container, end *corev1.ContainerStateTerminated, flags string) string {
	if end.Reason == "StartError" { // the program has not run
		return whyapi.InNamespace("kubectl describe pod/"+pod.Name, pod.Namespace)
	}
	return whyapi.InNamespace("kubectl logs "+pod.Name+" -c "+c.Name+flags, pod.Namespace)
}
