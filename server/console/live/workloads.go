package live

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/kinds"
)

const (
	pods  = "pods"
	nodes = "nodes"
	// maxHosts bounds the hosts of an app.
	maxHosts = 20
)

func appResources() (all []string) {
	for _, k := range holtapi.AppKinds {
		all = append(all, k.Resource)
	}
	return all
}

// affected returns the object of an event, and the objects whose app or state the event changes.
func affected(v fsm.View, e fsm.Event) []*fsm.Object {
	modified := e.Type == fsm.Modified
	if n, ok := e.Object.Value.(*corev1.Node); ok {
		if modified && fence.Lost(n) == fence.Lost(e.Prev.Value.(*corev1.Node)) {
			return nil
		}
		return slices.Collect(v.ByIndex(pods, kinds.ByNode, n.Name))
	}
	if modified && reflect.DeepEqual(e.Object.Value.GetOwnerReferences(), e.Prev.Value.GetOwnerReferences()) {
		return []*fsm.Object{e.Object}
	}
	return append(apps.Controlled(v, e.Object), e.Object, cmp.Or(e.Prev, e.Object))
}

func (r *run) podSource() *source {
	return &source{resources: append(appResources(), nodes), compute: r.pod, mark: func(p *pass) {
		if p.complete {
			p.markAll(p.View.List(pods, ""))
		}
		for _, e := range p.events {
			p.markAll(slices.Values(affected(p.View, e)))
		}
	}}
}

func (r *run) pod(p *pass, key fsm.Key) time.Time {
	o, exists := p.View.Get(key)
	if !exists || key.Resource != pods {
		return time.Time{}
	}
	s := apps.PodStatusOf(p.View, o.Value.(*corev1.Pod), p.Now)
	minor := s.State == apps.Ready || s.State == apps.Done
	pod := summary.PodOf(p.View, r.Kinds, o, s.State)
	add(p, itemID{ofPods, key.Namespace + "/" + key.Name}, key.Namespace, minor, only(key, &pod))
	return s.Recheck
}

func (r *run) appSource() *source {
	measured := r.usage.changes()
	routed := r.hosts.changes()
	return &source{resources: append(appResources(), nodes), maxDelay: 2 * time.Second, compute: r.app, mark: func(p *pass) {
		// Call both on every pass, because each call consumes the change that it reports.
		newUsage := measured()
		newHosts := routed()
		if p.complete || newUsage || newHosts {
			for _, k := range holtapi.AppKinds {
				for o := range p.View.List(k.Resource, "") {
					if apps.Is(o) {
						p.dirty[o.Key] = true
					}
				}
			}
		}
		for _, e := range p.events {
			for _, o := range affected(p.View, e) {
				p.dirty[apps.Of(p.View, o)] = true
			}
		}
	}}
}

func (r *run) app(p *pass, key fsm.Key) time.Time {
	o, exists := p.View.Get(key)
	if !exists || !apps.Is(o) {
		return time.Time{}
	}
	s := apps.StatusOf(p.View, o, p.Now)
	assessments := byTier(key, func(may rights.May) *summary.Assessment {
		p.May = may
		return summary.Assess(p.ctx, p.Examiner, o, s.Health)
	})
	whole := summary.AppOf(p.View, o, s, r.usage.get())
	add(p, itemID{ofApps, apps.ID(key)}, key.Namespace, false, byTier(key, func(may rights.May) *summary.App {
		app := whole
		app.Level = assessments.pick(may).Level
		if !may.List(pods, key.Namespace) {
			app.Restarts = 0
			app.CPU = summary.Amount{}
			app.Memory = summary.Amount{}
		}
		for _, h := range r.hosts.get()[key] {
			if len(app.Hosts) < maxHosts && !slices.Contains(app.Hosts, h.name) && may("get", h.route) {
				app.Hosts = append(app.Hosts, h.name)
			}
		}
		return &app
	}))
	troubled := p.addProblem("", byTier(key, func(may rights.May) *summary.Problem {
		return assessments.pick(may).Problem
	}))
	// An advisory problem is examined again with each measurement, which is often enough.
	if troubled && !assessments[0].value.Problem.Advisory || s.Health == apps.Progressing {
		return p.recheck
	}
	return s.Recheck
}
