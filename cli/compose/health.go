package compose

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

const (
	// drainSeconds is how long an old pod serves before its signal. It exceeds the 5 s for which clients may keep the pod's DNS record.
	drainSeconds = 7
	// startSeconds is how long a program without a probe gets to listen or to crash, before it counts as ready.
	startSeconds = 3
	// Docker's defaults.
	checkSeconds = 30
	checkRetries = 3
	graceSeconds = 10
)

// health sets the probes. No probe restarts the container, as in Docker.
func (s *service) health() {
	check := valueOf(s.HealthCheck)
	at := s.at("healthcheck")
	switch {
	case check.Disable, len(check.Test) > 0 && check.Test[0] == "NONE":
	case s.w.kind == job:
		if s.HealthCheck != nil {
			at.noteIgnored("the service runs once, so only its exit status counts")
		}
	case len(check.Test) == 0:
		if s.HealthCheck != nil && !s.healthIsUnknown {
			at.noteIgnored("the healthcheck has no test, and the image has no HEALTHCHECK")
		} else if s.HealthCheck != nil && s.t.options.images != nil {
			at.noteIgnored("the healthcheck has no test, and the image's HEALTHCHECK could not be read")
		}
		s.probePort()
	case commandOfTest(check.Test) != nil:
		s.probeCommand(check)
	default:
		at.at("test").reject("the test has no command: write [CMD, PROGRAM, ARGUMENTS], or a single string for the shell")
	}
}

// commandOfTest returns nil if a health check's test has no command.
func commandOfTest(test []string) []string {
	switch {
	case len(test) > 1 && test[0] == "CMD":
		return test[1:]
	case len(test) > 1 && test[0] == "CMD-SHELL":
		return append([]string{"/bin/sh", "-c"}, test[1:]...)
	}
	return nil
}

func (s *service) probeCommand(check types.HealthCheckConfig) {
	at := s.at("healthcheck", "test")
	command := commandOfTest(check.Test)
	s.remember(at, command...)
	if _, isInherited := s.typed[inHealth]; !isInherited {
		s.typed[inHealth] = commandOfTest(at.typedWords(func(script string) []string { return []string{"CMD-SHELL", script} }))
	}
	probe := corev1.Probe{
		ProbeHandler:     corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: Literals(command)}},
		PeriodSeconds:    seconds(check.Interval, checkSeconds),
		TimeoutSeconds:   seconds(check.Timeout, checkSeconds),
		FailureThreshold: cmp.Or(count(valueOf(check.Retries)), checkRetries),
	}
	s.container.ReadinessProbe = probe.DeepCopy()
	// The startup probe only spares a new pod the wait for a long interval.
	if period := seconds(check.StartInterval, 2); period < probe.PeriodSeconds {
		probe.PeriodSeconds = period
		probe.FailureThreshold = math.MaxInt32
		s.container.StartupProbe = &probe
	}
}

// probePort keeps requests from a new pod until it listens. It is a startup probe, because some servers log or count each connection.
func (s *service) probePort() {
	tcp := slices.DeleteFunc(slices.Clone(s.listens), func(p corev1.ServicePort) bool { return p.Protocol != corev1.ProtocolTCP })
	if len(tcp) == 0 {
		return
	}
	if len(tcp) > 1 && s.sitePort == 0 {
		s.noteAbout(harmless, fmt.Sprintf("%s:%d", s.Name, tcp[0].Port), "a service counts as ready when its first port is open: %s; add a healthcheck if that is wrong")
	}
	s.container.StartupProbe = &corev1.Probe{PeriodSeconds: 1, FailureThreshold: math.MaxInt32,
		ProbeHandler: corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(tcp[0].Port)}}}
}

// lifecycle sets the hooks, and adds the pauses that keep a rolling update from dropping requests.
func (s *service) lifecycle() {
	l := corev1.Lifecycle{PostStart: s.hook("post_start", s.PostStart), PreStop: s.hook("pre_stop", s.PreStop), StopSignal: s.stopSignal()}
	s.typed[inPostStart] = s.at("post_start", "0", "command").typedWords(shellWords)
	s.typed[inPreStop] = s.at("pre_stop", "0", "command").typedWords(shellWords)
	grace := int64(graceSeconds)
	if s.StopGracePeriod != nil {
		grace = int64(seconds(s.StopGracePeriod, 1)) // with 0, the next pod would not wait for this one to exit
	}
	rolls := s.w.surge > 0
	if rolls && l.PreStop == nil {
		l.PreStop = pause(drainSeconds)
		grace += drainSeconds
	} else if rolls {
		s.at("pre_stop").note("this hook replaces the pause that Holt adds before a pod stops: start the hook with a %d s sleep, so that clients have time to switch to the new pod", drainSeconds)
	}
	if s.container.ReadinessProbe == nil && s.container.StartupProbe == nil && s.w.kind != job {
		// The trial is one period. A pod that takes over from another spends it unready, so that it gets no requests yet.
		trial := int64(startSeconds)
		if rolls && l.PostStart == nil {
			l.PostStart = pause(min(trial, grace)) // the API allows no longer pause
			trial -= l.PostStart.Sleep.Seconds
		}
		s.w.minReady = max(s.w.minReady, int32(trial))
	}
	s.pod.TerminationGracePeriodSeconds = &grace
	s.container.Lifecycle = unlessZero(l)
}

func pause(seconds int64) *corev1.LifecycleHandler {
	return &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: seconds}}
}

// hook does not escape $, because Kubernetes expands no variables in hooks.
func (s *service) hook(name string, hooks []types.ServiceHook) *corev1.LifecycleHandler {
	if len(hooks) == 0 {
		return nil
	}
	// After a rejection Load fails, so the handler that is returned below is never used.
	if len(hooks) > 1 || len(hooks[0].Command) == 0 {
		s.at(name).reject("a hook must have exactly one command: combine multiple commands into a script")
	}
	return &corev1.LifecycleHandler{Exec: &corev1.ExecAction{Command: slices.Clone(hooks[0].Command)}}
}

// signals are Linux's names, in the order of their numbers.
const signals = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ " +
	"VTALRM PROF WINCH IO PWR SYS"

// stopSignal translates stop_signal. An unknown signal is recorded as an error, so Load fails and discards the result.
func (s *service) stopSignal() *corev1.Signal {
	if s.StopSignal == "" {
		return nil
	}
	names := strings.Fields(signals)
	name := strings.TrimPrefix(strings.ToUpper(s.StopSignal), "SIG")
	if n, ok := number(name, len(names)); ok {
		name = names[n-1]
	} else if !slices.Contains(names, name) && !strings.HasPrefix(name, "RTM") {
		s.at("stop_signal").reject("unknown signal: use a name such as SIGINT")
	}
	s.pod.OS = &corev1.PodOS{Name: corev1.Linux} // Kubernetes requires it for a signal
	return new(corev1.Signal("SIG" + name))
}

// seconds rounds a duration up to whole seconds. It returns fallback for a duration that is missing or not positive.
func seconds(d *types.Duration, fallback int32) int32 {
	if valueOf(d) <= 0 {
		return fallback
	}
	return int32(math.Ceil(min(time.Duration(*d), 365*24*time.Hour).Seconds()))
}
