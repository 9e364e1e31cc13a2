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

// A running container still counts as crashing if it has restarted so often, and its last end is so recent.
const (
	manyRestarts = 3
	recentEnd    = 2 * time.Minute
)

// waitingAdvice matches Kubernetes' reasons and messages, and the errors of registries and of Go's network packages.
var waitingAdvice = []advice{
	{"InvalidImageName", "correct the image's name"},
	{"ErrImageNeverPull", "correct the image's name, import the image on the node with holt image import, or change imagePullPolicy"},
	{"x509", "set ca_file for the registry in the node's registries.yaml"},
	{"Too Many Requests", "add imagePullSecrets, or use a mirror"},
	{"dial tcp", "correct the image's name; if the name is right, let the node reach the registry, or use a mirror or holt image import"},
	{"ImagePull", "correct the image's name and tag; for a private image, add imagePullSecrets"},
	{"runAsNonRoot", "set runAsUser to a number other than 0, or remove runAsNonRoot"},
	{"find key", reasonAdvice[problem.EnvKeyMissing]},
	{"not found", "create the missing object in the pod's namespace, correct its name, or mark it optional"},
	{"", "correct the container's specification; the agent tries again by itself"},
}

// containers yields the containers that have a status. A node writes the status, so only a name from the specification may
// go into a command.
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
		_ = each(pod.Spec.InitContainers, pod.Status.InitContainerStatuses) && each(pod.Spec.Containers, pod.Status.ContainerStatuses)
	}
}

func (v visit) container(pod *corev1.Pod, c *corev1.Container, s *corev1.ContainerStatus) {
	waiting := s.State.Waiting
	end := s.State.Terminated
	last := s.LastTerminationState.Terminated
	switch {
	case waiting != nil && last != nil && (waiting.Reason == "CrashLoopBackOff" || waiting.Reason == "RunContainerError"):
		v.fail(ending(c, "keeps ending", last), endingAdvice(c, last), logs(pod, c, last, " --previous"))
	case apps.CannotStart(s):
		message, reason := problem.CutTag(waiting.Message)
		cause := whyapi.Joined(waiting.Reason, message)
		next := adviceForProblem(reason, cause, legacyWaitingAdvice, waitingAdvice)
		v.fail(whyapi.Joined("container "+c.Name, cause), next, v.kubectl("describe"))
	case end != nil && end.ExitCode != 0:
		v.fail(ending(c, "has ended", end), endingAdvice(c, end), logs(pod, c, end, ""))
	case end != nil, last == nil:
	case s.RestartCount >= manyRestarts && v.Now.Sub(last.FinishedAt.Time) < recentEnd:
		v.add(errorIf(!s.Ready), ending(c, "keeps ending", last), endingAdvice(c, last), logs(pod, c, last, " --previous"))
	case v.Live && (waiting != nil || v.Now.Before(apps.RecoversAt(s))):
		v.add(errorIf(!s.Ready), ending(c, "has ended", last), endingAdvice(c, last), logs(pod, c, last, " --previous"))
	default:
		v.note("%s; it has %d restarts", ending(c, "ended at "+last.FinishedAt.UTC().Format(time.RFC3339), last), s.RestartCount)
	}
}

func ending(c *corev1.Container, verb string, end *corev1.ContainerStateTerminated) string {
	return whyapi.Joined(fmt.Sprintf("container %s %s with code %d", c.Name, verb, end.ExitCode), end.Reason, end.Message)
}

func endingAdvice(c *corev1.Container, end *corev1.ContainerStateTerminated) string {
	switch limit := c.Resources.Limits.Memory(); {
	case end.Reason == "OOMKilled" && !limit.IsZero():
		return "raise the container's memory limit of " + limit.String() + ", or make the program use less"
	case end.Reason == "OOMKilled":
		return "request the memory that the program needs, or free memory on the node"
	case end.Reason == "Fenced", end.Reason == "ShimDied":
		return "examine the pod's node, which has lost contact with the cluster, has rebooted or has killed the pod's shim"
	case end.Reason == "StartError":
		return "correct the container's command, or use an image that has it"
	case strings.Contains(end.Message, " probe"): // the kubelet's wording
		return "correct the probe's port and path, or give the program more time with a startupProbe"
	case end.ExitCode == 0:
		return "make the program run in the foreground, or use a Job for a program that ends"
	}
	return "read the program's log, and correct its arguments or settings"
}

func logs(pod *corev1.Pod, c *corev1.Container, end *corev1.ContainerStateTerminated, flags string) string {
	if end.Reason == "StartError" { // the program has not run
		return whyapi.InNamespace("kubectl describe pod/"+pod.Name, pod.Namespace)
	}
	return whyapi.InNamespace("kubectl logs "+pod.Name+" -c "+c.Name+flags, pod.Namespace)
}
