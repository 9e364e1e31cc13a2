package pods

import (
	"context"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/probe"
	"github.com/holt-project/holt/agent/pods/status"
)

// probeKey is one probe of one attempt of a container.
type probeKey struct {
	id   string // the container's ID in the shim
	kind probe.Kind
}

// probes runs the probes of a pod's containers.
type probes struct {
	state   *podState
	cluster Cluster
	box     *sandbox
	killer  *containerKiller
	running map[probeKey]context.CancelFunc

	mu      sync.Mutex
	results map[probeKey]probe.State // guarded by mu
	counts  map[ProbeSeries]int      // guarded by mu
}

// follow applies the latest probe results to the facts, and starts or stops probes to match the containers' states.
func (p *probes) follow(ctx context.Context, pod *corev1.Pod) error {
	if pod == nil {
		return nil
	}
	changed := false
	wanted := map[probeKey]bool{}
	eachContainer(pod, func(c *corev1.Container, _ bool) {
		f := p.state.rec.Facts.Containers[c.Name]
		if !f.Running() || p.box.shim == nil {
			return
		}
		if p.applyResults(pod, c, f) {
			changed = true
		}
		for kind := range p.wanted(c, f) {
			wanted[probeKey{f.ID, kind}] = true
			p.start(ctx, pod, c, f, kind)
		}
	})
	for key, cancel := range p.running {
		if !wanted[key] {
			cancel()
			delete(p.running, key)
			p.mu.Lock()
			delete(p.results, key)
			p.mu.Unlock()
		}
	}
	if !changed {
		return nil
	}
	return p.state.save()
}

// wanted returns the probes that a running container should have now. Until the startup probe has passed, it is the only
// one. A container that is being stopped keeps only its readiness probe.
func (p *probes) wanted(c *corev1.Container, f *status.Container) map[probe.Kind]*corev1.Probe {
	out := map[probe.Kind]*corev1.Probe{}
	stopping := p.state.rec.Stage != syncing || f.Unhealthy
	switch {
	case f.InPostStart(c):
	case !f.Up(c) && !stopping:
		out[probe.Startup] = c.StartupProbe
	case f.Up(c):
		if c.ReadinessProbe != nil {
			out[probe.Readiness] = c.ReadinessProbe
		}
		if c.LivenessProbe != nil && !stopping {
			out[probe.Liveness] = c.LivenessProbe
		}
	}
	return out
}

func (p *probes) start(ctx context.Context, pod *corev1.Pod, c *corev1.Container, f *status.Container, kind probe.Kind) {
	key := probeKey{f.ID, kind}
	if p.running[key] != nil {
		return
	}
	spec := p.wanted(c, f)[kind]
	ctx, cancel := context.WithCancel(ctx)
	p.running[key] = cancel
	at := p.box.target(c, f)
	task := probe.Task{
		Kind: kind, Spec: spec, Started: f.Started,
		Check: func(ctx context.Context) (probe.Outcome, error) {
			return p.box.m.pauses.checkOutsidePauses(ctx, pod.UID, func() (probe.Outcome, error) { return probe.Check(ctx, spec, at) })
		},
		Count: func(outcome probe.Outcome, err error) {
			p.count(ProbeSeries{pod.Namespace, pod.Name, pod.UID, c.Name, kind, resultLabel(outcome, err)})
		},
		Report: func(v probe.State) {
			p.mu.Lock()
			p.results[key] = v
			p.mu.Unlock()
			p.state.wakeUp()
		},
		Event: func(reason, message string) { p.cluster.Record(pod, corev1.EventTypeWarning, reason, message, "") },
	}
	if kind == probe.Readiness && f.Ready {
		task.Before = probe.Passed
	}
	p.state.group.Go(func() { probe.Watch(ctx, task) })
}

// applyResults applies the results of a container's probes to its facts, and reports whether they changed.
func (p *probes) applyResults(pod *corev1.Pod, c *corev1.Container, f *status.Container) bool {
	before := *f
	p.mu.Lock()
	startup := p.results[probeKey{f.ID, probe.Startup}]
	liveness := p.results[probeKey{f.ID, probe.Liveness}]
	readiness := p.results[probeKey{f.ID, probe.Readiness}]
	p.mu.Unlock()
	if readiness != probe.Undecided {
		f.Ready = readiness == probe.Passed
	}
	if startup == probe.Passed {
		f.Passed = true
	}
	if f.Up(c) {
		f.Begun = true
	}
	switch {
	case f.Unhealthy || p.state.rec.Stage != syncing:
	case startup == probe.Failed:
		p.fail(pod, c, f, "startup", c.StartupProbe)
	case liveness == probe.Failed:
		p.fail(pod, c, f, "liveness", c.LivenessProbe)
	}
	return before != *f
}

// fail marks a container to be stopped because a probe has failed.
func (p *probes) fail(pod *corev1.Pod, c *corev1.Container, f *status.Container, what string, spec *corev1.Probe) {
	message := fmt.Sprintf("Container %s failed %s probe", c.Name, what)
	if restartable(pod, c) {
		message += ", will be restarted"
	}
	p.killer.markForRestart(pod, c, f, message, spec.TerminationGracePeriodSeconds)
}
