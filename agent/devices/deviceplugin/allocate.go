package deviceplugin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// need is the number of devices of one resource that a container asks for.
type need struct {
	container string
	count     int
	// reusableLater is true for an init container that is not a sidecar. It exits, so later containers can reuse its
	// devices.
	reusableLater bool
}

// needsOf returns the needs of a pod in the order of its containers. It leaves out the extended resources that DRA provides.
func needsOf(pod *corev1.Pod) map[corev1.ResourceName][]need {
	needs := map[corev1.ResourceName][]need{}
	for i, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for name, limit := range c.Resources.Limits {
			if limit.Sign() > 0 && podrules.IsExtendedResource(name) && !podrules.ClaimProvides(pod, c.Name, name) {
				exitsEarly := i < len(pod.Spec.InitContainers) && !podrules.IsSidecar(&c)
				needs[name] = append(needs[name], need{container: c.Name, count: int(limit.Value()), reusableLater: exitsEarly})
			}
		}
	}
	return needs
}

// Allocate gives devices to all containers of a pod. No container of the pod may run. After a reboot the plugin is asked
// again, because it may have to set the devices up. The pod then keeps its devices if all of them are healthy. If one
// resource fails, the pod keeps the devices of the earlier ones until Release.
func (m *Manager) Allocate(ctx context.Context, pod *corev1.Pod) error {
	needs := needsOf(pod)
	for _, name := range m.enlist(pod.UID, needs) {
		if err := m.allocate(ctx, pod.UID, name, needs[name]); err != nil {
			return err
		}
	}
	return nil
}

// enlist records that a pod is waiting, and returns the resources that it still needs. It skips resources without a plugin,
// which are only numbers in the Node and have no devices.
func (m *Manager) enlist(uid types.UID, needs map[corev1.ResourceName][]need) (lacks []corev1.ResourceName) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		if m.state.Resources[name] == nil {
			continue
		}
		if m.state.Pods[uid] == nil {
			m.state.Pods[uid] = map[corev1.ResourceName]*grant{}
		}
		if m.state.Pods[uid][name] == nil {
			m.state.Pods[uid][name] = &grant{}
		}
		if !m.state.Pods[uid][name].fresh {
			lacks = append(lacks, name)
		}
	}
	return lacks
}

// allocate gives a pod the devices of one resource. Only the holder of the resource's turn takes devices, so they stay free
// during the calls.
func (m *Manager) allocate(ctx context.Context, uid types.UID, name corev1.ResourceName, needs []need) error {
	m.mu.Lock()
	r := m.state.Resources[name]
	earlier := m.state.Pods[uid][name].Containers
	m.mu.Unlock()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-time.After(callTimeout):
		return fmt.Errorf("the device plugin for %s is busy with other pods; see the logs of its pod", name)
	case <-ctx.Done():
		return ctx.Err()
	}
	p, free := m.free(uid, name)
	if p == nil {
		return notConnected(name)
	}
	containers, err := p.choose(ctx, needs, earlier, free)
	if err != nil {
		return err
	}
	for _, n := range needs {
		ids := containers[n.container].IDs
		answer, err := p.allocate(ctx, ids)
		if err != nil {
			return err
		}
		containers[n.container] = allocation{ids, answer}
	}
	failpoint.Here(failpoint.DevicesAllocated)
	m.mu.Lock()
	defer m.mu.Unlock()
	g := m.state.Pods[uid][name]
	g.PreStart = p.options.PreStart
	g.Containers = containers
	// If saving fails, the devices stay reserved in memory, but the grant is not fresh and the error keeps the pod from
	// starting.
	err = m.file.Save()
	g.fresh = err == nil
	return err
}

func notConnected(name corev1.ResourceName) error {
	return fmt.Errorf("the device plugin for %s is not connected; check its pod on this node", name)
}

// free returns the current plugin of a resource, and its healthy devices that no other pod has.
func (m *Manager) free(uid types.UID, name corev1.ResourceName) (*plugin, sets.Set[string]) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.state.Resources[name]
	free := sets.New[string]()
	for id, d := range r.devices() {
		if d.healthy() {
			free.Insert(id)
		}
	}
	for other, grants := range m.state.Pods {
		if g := grants[name]; g != nil && other != uid {
			for _, a := range g.Containers {
				free.Delete(a.IDs...)
			}
		}
	}
	return r.current(), free
}

// choose picks the devices of each container, and takes them out of free.
func (p *plugin) choose(ctx context.Context, needs []need, earlier map[string]allocation, free sets.Set[string]) (map[string]allocation, error) {
	changed := func(n need) bool {
		ids := earlier[n.container].IDs
		return len(ids) != n.count || !free.HasAll(ids...)
	}
	if !slices.ContainsFunc(needs, changed) {
		return maps.Clone(earlier), nil
	}
	chosen := map[string]allocation{}
	reusable := sets.New[string]()
	for _, n := range needs {
		ids := sets.List(reusable)[:min(n.count, reusable.Len())]
		missing := n.count - len(ids)
		if missing > free.Len() {
			return nil, problem.Errorf(problem.NotEnoughDevices, "container %s needs %d of %s, but the node has %d available",
				n.container, n.count, p.resource, len(ids)+free.Len())
		}
		if missing > 0 {
			candidates, err := p.rank(ctx, sets.List(free), ids, n.count)
			if err != nil {
				return nil, err
			}
			for _, id := range candidates {
				if len(ids) < n.count && free.Has(id) {
					ids = append(ids, id)
					free.Delete(id)
				}
			}
		}
		if n.reusableLater {
			reusable.Insert(ids...)
		} else {
			reusable.Delete(ids...)
		}
		chosen[n.container] = allocation{IDs: ids}
	}
	return chosen, nil
}

// rank returns the devices that the plugin prefers, followed by all free devices. The plugin may return any ID, so the
// caller must check that each one is free.
func (p *plugin) rank(ctx context.Context, free, reused []string, count int) ([]string, error) {
	if !p.options.Preferred {
		return free, nil
	}
	var answer perContainer[deviceIDs]
	request := []preferenceRequest{{Available: slices.Concat(free, reused), MustInclude: reused, Size: int32(count)}}
	err := p.call(ctx, "GetPreferredAllocation", perContainer[preferenceRequest]{request}, &answer)
	if err != nil {
		return nil, err
	}
	if len(answer.Containers) > 0 {
		free = append(answer.Containers[0].IDs, free...)
	}
	return free, nil
}

// allocate returns what the plugin adds to a container with these devices.
func (p *plugin) allocate(ctx context.Context, ids []string) (edits, error) {
	var answer perContainer[edits]
	if err := p.call(ctx, "Allocate", perContainer[deviceIDs]{[]deviceIDs{{ids}}}, &answer); err != nil {
		return edits{}, err
	}
	if len(answer.Containers) == 0 {
		return edits{}, fmt.Errorf("the device plugin for %s returned no container response from Allocate", p.resource)
	}
	return answer.Containers[0], nil
}
