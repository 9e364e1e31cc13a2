package pods_test

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/agent/fence"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/status"
)

// sinceBoot returns the deadline that is d from now.
func sinceBoot(d time.Duration) time.Duration { return fence.SinceBoot() + d }

func (n *node) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

// wantCause waits for the end of a pod's first container. Its status and the pod's Events must have all the words.
func (n *node) wantCause(name, statusReason, eventReason string, words ...string) {
	n.Helper()
	var ended *corev1.ContainerStateTerminated
	n.await("the container of "+name+" to end", func() bool {
		n.api.mu.Lock()
		defer n.api.mu.Unlock()
		return slices.ContainsFunc(n.api.history, func(p *corev1.Pod) bool {
			if s := p.Status.ContainerStatuses; p.Name == name && len(s) > 0 {
				ended = cmp.Or(s[0].State.Terminated, s[0].LastTerminationState.Terminated)
			}
			return ended != nil
		})
	})
	for _, word := range words {
		if ended.Reason != statusReason || !strings.Contains(ended.Message, word) {
			n.Errorf("%s: want %s and %q in the status %+v", name, statusReason, word, ended)
		}
		if events := n.api.eventList(); !slices.ContainsFunc(events, func(e string) bool {
			return strings.HasPrefix(e, name+" ") && strings.Contains(e, " "+eventReason+": ") && strings.Contains(e, word)
		}) {
			n.Errorf("%s: want %s and %q in the events %q", name, eventReason, word, events)
		}
	}
}

func (n *node) wantFenced(name string) {
	n.Helper()
	n.wantCause(name, "Fenced", "Fenced", "could not confirm in time", "must not run twice")
}

func TestEachKillNamesItsCause(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	fails := &corev1.ExecAction{Command: []string{"/inside", "exit", "1"}}
	probe := &corev1.Probe{FailureThreshold: 1, ProbeHandler: corev1.ProbeHandler{Exec: fails}}
	second := int64(1)
	cases := map[string]struct {
		change func(*corev1.Pod) // once the container ignores SIGTERM
		want   string
	}{
		"liveness": {func(p *corev1.Pod) { p.Spec.Containers[0].LivenessProbe = probe }, "failed liveness probe"},
		"startup":  {func(p *corev1.Pod) { p.Spec.Containers[0].StartupProbe = probe }, "failed startup probe"},
		"hook": {func(p *corev1.Pod) {
			p.Spec.Containers[0].Lifecycle = &corev1.Lifecycle{PostStart: &corev1.LifecycleHandler{Exec: fails}}
		}, "failed its postStart hook"},
		"image":    {func(p *corev1.Pod) { p.Spec.Containers[0].Image = "holt.local/inside:2" }, "definition changed"},
		"deadline": {func(p *corev1.Pod) { p.Spec.ActiveDeadlineSeconds = &second }, "longer than the specified deadline"},
		"evicted":  {func(p *corev1.Pod) { n.End(p.UID, status.Failure{Reason: "Evicted", Message: "no room"}, 0) }, "Evicted: no room"},
		"preempted": {func(p *corev1.Pod) {
			p.DeletionTimestamp = p.Status.StartTime
			p.Status.Conditions = append(p.Status.Conditions,
				corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Message: "preempting"})
		}, "deleted (preempting)"},
	}
	for name := range cases {
		pod := newPod(name, container("main", "stubborn"))
		pod.Spec.TerminationGracePeriodSeconds = &second
		pod.Spec.Containers[0].ImagePullPolicy = corev1.PullNever
		n.api.create(pod)
	}
	for name, c := range cases {
		n.waitReady(name)
		n.waitHandler(name)
		n.api.change(name, c.change)
	}
	for name, c := range cases {
		n.wantCause(name, "Error", "Killing", c.want, "did not stop within its grace period")
	}
}

// The pods start without a deadline, and get their first by Renew.
func TestAFencedPodIsToldFromADeadShim(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	start := func(name string) (*corev1.Pod, int) {
		pod := newPod(name, container("main", "sleep"))
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		n.api.create(pod)
		n.waitReady(name)
		return pod, n.shim(pod).ShimPID
	}
	crashed, shim := start("crashed")
	n.must(n.Renew(t.Context(), crashed.UID, sinceBoot(time.Hour)))
	n.must(unix.Kill(shim, unix.SIGKILL))
	n.wantCause("crashed", "ShimDied", "ShimDied", "shim has died")

	orderly, _ := start("orderly")
	n.must(n.Renew(t.Context(), orderly.UID, sinceBoot(4*time.Second)))
	n.wantFenced("orderly")
	if s := n.waitPod("orderly", "restarted", func(p *corev1.Pod) bool {
		return p.Status.ContainerStatuses[0].Ready && p.Status.ContainerStatuses[0].RestartCount > 0
	}).Status.ContainerStatuses[0]; s.RestartCount != 1 {
		t.Errorf("after one fence: %+v", s)
	}

	away, awayShim := start("away")
	stopped, stoppedShim := start("stopped")
	for _, pod := range []*corev1.Pod{away, stopped} {
		n.must(n.Renew(t.Context(), pod.UID, sinceBoot(4*time.Second)))
	}
	n.must(unix.Kill(stoppedShim, unix.SIGSTOP)) // the kernel's timer kills it
	n.stop()
	for _, pid := range []int{awayShim, stoppedShim} {
		n.await("the shim's end", func() bool {
			_, err := os.Readlink(filepath.Join("/proc", strconv.Itoa(pid), "exe"))
			return err != nil
		})
	}
	n.start()
	n.wantFenced("away")
	n.wantFenced("stopped")
}

// A second crash would wait for an hour.
func TestAFenceAddsNoBackOff(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) {
		c.Timing.Restart = time.Hour
		c.Timing.RestartMax = time.Hour
	})
	pod := newPod("p", container("main", "sleep"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	n.api.create(pod)
	n.waitReady("p")
	for fences := range int32(2) {
		n.must(n.Renew(t.Context(), pod.UID, sinceBoot(4*time.Second)))
		n.waitPod("p", "restarted", func(p *corev1.Pod) bool {
			return p.Status.ContainerStatuses[0].Ready && p.Status.ContainerStatuses[0].RestartCount > fences
		})
	}
}

type permitFunc func(context.Context, *corev1.Pod) (time.Duration, error)

func (f permitFunc) Await(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
	return f(ctx, pod)
}

func TestARenewalBeforeTheShimRunsIsNotLost(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.stop()
	n.permits = permitFunc(func(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
		if pod.Name == "freed" {
			return 1, n.Renew(ctx, pod.UID, 0) // 1 has passed long ago
		}
		return 0, n.Renew(ctx, pod.UID, sinceBoot(5*time.Second))
	})
	n.start()
	n.api.create(newPod("freed", container("main", "sleep")))
	n.api.create(newPod("armed", container("main", "sleep")))
	n.waitReady("freed")
	n.await("the other pod to be fenced", func() bool { return n.api.hasEvent("Fenced") })
}

// The pod may have been replaced after its permit had expired. Only the next Await finds that out; renewals are for the node.
func TestARenewalDoesNotReviveAnExpiredPermit(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.stop()
	var asked atomic.Int32
	n.permits = permitFunc(func(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
		if asked.Add(1) > 1 {
			<-ctx.Done()
			return 0, ctx.Err()
		}
		return 1, n.Renew(ctx, pod.UID, sinceBoot(time.Hour))
	})
	n.start()
	pod := newPod("replaced", container("main", "sleep"))
	n.api.create(pod)
	n.await("the second question", func() bool {
		_ = n.Renew(t.Context(), pod.UID, sinceBoot(time.Hour)) // fails while the shim dies
		if n.api.hasEvent("Started") {
			t.Fatal("the pod runs")
		}
		return asked.Load() > 1
	})
}

// The shim does not answer the new agent for a while. The container must still get its signal, and time to exit.
func TestASlowShimCostsNoGracePeriod(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("slow", container("main", "sleep"))
	n.api.create(pod)
	n.waitReady("slow")
	n.await("the handler of SIGTERM", func() bool { return n.log("slow", "main") != "" })
	n.stop()
	n.cfg.Timing.Call = 500 * time.Millisecond
	shim := n.shim(pod).ShimPID
	n.must(unix.Kill(shim, unix.SIGSTOP))
	n.api.delete("slow", 60)
	n.start()
	n.await("the end to begin", func() bool { return n.api.hasEvent("Killing") })
	n.must(unix.Kill(shim, unix.SIGCONT))
	n.wantCause("slow", "Completed", "Killing", "the pod was deleted")
}

// The pod waits for its permit after the death of its shim.
func TestProbesEndWithTheShim(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.stop()
	var asked atomic.Int32
	n.permits = permitFunc(func(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
		if pod.Name == "waiting" && asked.Add(1) > 1 {
			<-ctx.Done()
		}
		return 0, ctx.Err()
	})
	n.start()
	probed := func(name, code string) *corev1.Pod {
		pod := newPod(name, container("main", "sleep"))
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		pod.Spec.Containers[0].ReadinessProbe = &corev1.Probe{PeriodSeconds: 1, TimeoutSeconds: 60,
			ProbeHandler: corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{"/inside", "exit", code}}}}
		n.api.create(pod)
		return pod
	}
	failures := func(name string) int {
		return len(slices.DeleteFunc(n.api.eventList(), func(e string) bool { return !strings.HasPrefix(e, name+" Warning Unhealthy") }))
	}
	pod := probed("waiting", "0")
	n.waitReady("waiting")
	n.must(unix.Kill(n.shim(pod).ShimPID, unix.SIGKILL))
	n.await("the second question", func() bool { return asked.Load() > 1 })
	probed("clock", "1")
	n.await("one period", func() bool { return failures("clock") > 0 })
	before := failures("waiting")
	n.await("two more periods", func() bool { return failures("clock") > 2 })
	if failures("waiting") != before {
		t.Errorf("the dead container is still probed: %q", n.api.eventList())
	}
}

// Without the change, the third attempt would wait for an hour.
func TestANewImageOrNewResourcesEndTheBackOff(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) {
		c.Timing.Restart = time.Hour
		c.Timing.RestartMax = time.Hour
	})
	names := n.store.List()[0].Names
	otherImage := names[slices.IndexFunc(names, func(name string) bool { return strings.Contains(name, "@") })]
	memory := func(limit string) corev1.ResourceRequirements {
		return corev1.ResourceRequirements{Limits: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(limit)}}
	}
	for name, change := range map[string]func(*corev1.Container){
		"image":     func(c *corev1.Container) { c.Image = otherImage },
		"resources": func(c *corev1.Container) { c.Resources = memory("128Mi") },
	} {
		awaitBackOff := func(restarts int32) {
			n.waitPod(name, "backing off", func(p *corev1.Pod) bool {
				if len(p.Status.ContainerStatuses) == 0 {
					return false
				}
				s := p.Status.ContainerStatuses[0]
				return s.RestartCount == restarts && s.State.Waiting != nil && s.State.Waiting.Reason == "CrashLoopBackOff"
			})
		}
		pod := newPod(name, container("main", "exit", "1"))
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		pod.Spec.Containers[0].Resources = memory("64Mi")
		n.api.create(pod)
		awaitBackOff(1)
		n.api.change(name, func(p *corev1.Pod) { change(&p.Spec.Containers[0]) })
		awaitBackOff(2)
	}
}
