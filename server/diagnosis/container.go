package diagnosis

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// minMemoryLimit is less than any container needs to start, so a lower limit has the wrong unit.
const minMemoryLimit = 1 << 20

// startAdvice matches the errors of runc and the kernel for a container whose program could not be started.
var startAdvice = []advice{
	{"exec format error", nextArchitecture},
	{"executable file not found", nextCommand},
	{"not a directory", "fix the volume's mountPath or subPath, because a directory cannot be mounted on a file, or a file on a directory"},
	{"mount", "fix the container's volumeMounts"},
	{"no such file", nextCommand + "; if it is a script, check its #! line and its line endings"},
	{"permission denied", "make the program executable for the container's user, or fix the container's command"},
	{"is a directory", nextCommand},
	{"environment", "fix that variable in the container's env, or in the Secret or ConfigMap that it comes from"},
	{"memory", "raise the container's memory limit"},
	{"", "fix the part of the container's spec that the message is about"},
}

const (
	nextCommand      = "fix the container's command, or use an image that contains it"
	nextArchitecture = "use an image for the node's architecture, or begin the script with a #! line"
	nextReadLogs     = "check the program's logs, and fix its arguments or settings"
)

// probeAdvice matches the kubelet's wording for a failed probe.
var probeAdvice = []advice{
	{"statuscode: 401", nextProbeLogin},
	{"statuscode: 403", nextProbeLogin},
	{"executable file not found", "use a command in the probe that the image contains, or an httpGet or tcpSocket probe"},
	{"HTTP response to HTTPS client", "set the probe's scheme to HTTP"},
	{"statuscode: 400", "check the program's log; if it rejects the pod's IP address as a host, give the probe a Host header in httpHeaders"},
	{"timed out", nextProbeTimeout},
	{"deadline exceeded", nextProbeTimeout},
	{"Readiness probe", "fix the probe's port, path or command, or check the logs to see why the program is not responding"},
	{"Startup probe", "fix the probe's port, path or command, or give the program more time by raising the startupProbe's failureThreshold"},
	{"", "if the program needs more time to start, add a startupProbe; otherwise fix the probe's port, path or command"},
}

const (
	nextProbeLogin   = "point the probe to a path that needs no login, or give it the credentials in httpHeaders"
	nextProbeTimeout = "raise the probe's timeoutSeconds or the container's CPU limit, or check the logs to see why the program is so slow"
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
		v.exited(holtapi.SeverityError, pod, c, loopVerb(last), last, true)
	case apps.CannotStart(s):
		message, reason := problem.CutTag(waiting.Message)
		hasImageVolume := slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Image != nil })
		// The agent's message would repeat the next step, but only it tells whether the missing image is that of a volume.
		if reason == problem.ImageNotPushed && !hasImageVolume {
			message = "image " + c.Image + " not found in the cluster's registry"
		}
		cause := holtapi.Joined(waiting.Reason, message)
		next := adviceForProblem(reason, cause, waitingAdvice)
		v.fail(holtapi.Joined("container "+c.Name, cause), next, v.kubectl("describe"))
	case end != nil && (end.ExitCode != 0 || mustKeepRunning(pod, c)):
		v.exited(holtapi.SeverityError, pod, c, "exited", end, false)
	case end != nil, last == nil:
	case waiting != nil, v.Now.Before(apps.RecoversAt(s)):
		verb := "exited"
		if s.RestartCount > 1 {
			verb = loopVerb(last)
		}
		v.exited(errorIf(!s.Ready), pod, c, verb, last, true)
	default:
		exit := describeExit(c, "last exited at "+last.FinishedAt.UTC().Format(time.RFC3339), last)
		v.note("%s; its restart count is %d", holtapi.Joined(exit, last.Message), s.RestartCount)
	}
}

// mustKeepRunning reports whether a main container is restarted even after an exit with code 0.
func mustKeepRunning(pod *corev1.Pod, c *corev1.Container) bool {
	policy := pod.Spec.RestartPolicy
	if c.RestartPolicy != nil {
		policy = corev1.RestartPolicy(*c.RestartPolicy)
	}
	isMain := slices.ContainsFunc(pod.Spec.Containers, func(main corev1.Container) bool { return main.Name == c.Name })
	return isMain && policy == corev1.RestartPolicyAlways && pod.DeletionTimestamp == nil
}

// exited adds a finding about a container's exit, with the log of that run.
func (v visit) exited(s holtapi.Severity, pod *corev1.Pod, c *corev1.Container, verb string, end *corev1.ContainerStateTerminated, previous bool) {
	message, output := splitTermination(c, end)
	f := holtapi.Finding{Severity: s, Cause: holtapi.Joined(describeExit(c, verb, end), message), Output: output, Next: exitAdvice(pod, c, end)}
	if end.Reason == "StartError" { // the program has not run
		f.Cause = holtapi.Joined("container "+c.Name+" cannot start", end.Reason, message)
		f.Command = holtapi.InNamespace("kubectl describe pod/"+pod.Name, pod.Namespace)
		v.addFinding(f)
		return
	}
	if f.Next == nextReadLogs {
		f.Unexplained = f.Cause
	}
	if failedProbe(end) {
		if e := v.lastMatchingEvent(pod, isFatalProbe); e != nil {
			result, probeOutput := splitEvent(e.Reason, e.Message)
			f.Cause += "; " + result
			f.Output = joinOutputs(probeOutput, output)
			f.Next = adviceFor(probeAdvice, e.Message)
		}
	}
	command := "kubectl logs " + pod.Name + " -c " + c.Name
	if previous {
		command += " --previous"
	}
	f.Command = holtapi.InNamespace(command, pod.Namespace)
	if pod.Namespace == v.d.Namespace {
		f.Log = &holtapi.LogExcerpt{Pod: pod.Name, Container: c.Name, Previous: previous}
	}
	v.addFinding(f)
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
	return holtapi.Joined(summary, reason)
}

func exitAdvice(pod *corev1.Pod, c *corev1.Container, end *corev1.ContainerStateTerminated) string {
	switch limit := c.Resources.Limits.Memory(); {
	case !limit.IsZero() && limit.Value() < minMemoryLimit:
		return "fix the unit of the container's memory limit of " + limit.String() + ", which is too small for any program; write Mi for mebibytes"
	case end.Reason == "OOMKilled" && !limit.IsZero():
		return "raise the container's memory limit of " + limit.String() + originOfLimit(pod, c) + ", or make the program use less memory"
	case end.Reason == "OOMKilled":
		return "set a memory request that covers what the program needs, or free memory on the node"
	case podrules.StoppedByNode(end):
		return "check the pod's node: it lost contact with the cluster, rebooted, or killed the pod's shim"
	case end.Reason == "StartError" && hidingMount(c, end.Message) != "":
		return "check the volume at " + hidingMount(c, end.Message) + ", which hides the image's files there; " +
			"to add a single file, mount it with subPath, and for a script, set the volume's defaultMode to 0755"
	case end.Reason == "StartError":
		return adviceFor(startAdvice, end.Message)
	case strings.Contains(end.Message, problem.TextPostStartFailed):
		return "fix the container's postStart hook: its command must exist in the image and exit with 0"
	case failedProbe(end):
		return adviceFor(probeAdvice, "")
	case end.ExitCode == 0:
		return "make the program run in the foreground, or use a Job if it is meant to exit (in Compose, deploy.mode: replicated-job)"
	}
	return nextReadLogs
}

// originOfLimit points out a memory limit that the pod's template does not show.
func originOfLimit(pod *corev1.Pod, c *corev1.Container) string {
	defaults := pod.Annotations[podrules.LimitRangerAnnotation] + ";"
	if strings.Contains(defaults, "memory limit for container "+c.Name+";") {
		return ", which is the default of the namespace's LimitRange"
	}
	return ""
}

// failedProbe recognizes the kubelet's wording for a container that was killed because of a probe.
func failedProbe(end *corev1.ContainerStateTerminated) bool {
	return strings.Contains(end.Message, " probe")
}

// isFatalProbe reports whether an Event is about a probe that can stop a container, which a readiness probe cannot.
func isFatalProbe(e *corev1.Event) bool {
	return e.Reason == "Unhealthy" && !strings.HasPrefix(e.Message, "Readiness")
}

// hidingMount returns the path of the mount that covers the program which a container could not start, or "".
func hidingMount(c *corev1.Container, message string) string {
	for _, m := range c.VolumeMounts {
		directory := strings.TrimSuffix(m.MountPath, "/") + "/"
		if m.SubPath == "" && strings.Contains(message, `exec: "`+directory) {
			return m.MountPath
		}
	}
	return ""
}
