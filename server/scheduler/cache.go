package scheduler

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/scheduler/dra"
)

type podKey = types.NamespacedName

func keyOf(p *corev1.Pod) podKey { return podKey{Namespace: p.Namespace, Name: p.Name} }

// placed is a pod on a node: bound to it, or assigned to it by the current plan.
type placed struct {
	pod    *corev1.Pod
	on     *node
	need   amounts
	ports  []hostPort
	claims []claimKey      // its PersistentVolumeClaims
	terms  []*affinityTerm // the pod's own affinity and anti-affinity terms
}

func newPlaced(pod *corev1.Pod, on *node) *placed {
	return &placed{pod: pod, on: on, need: requests(pod), ports: hostPorts(pod), claims: claimsOf(pod)}
}

// clusterCache holds every node, its pods, and the indexes that save filters from scanning all pods. Events update the
// cache. Its content depends only on the view, not on the order of the events.
//
// A node keeps its slot for life. Data about all nodes is kept in slices, indexed by slot.
type clusterCache struct {
	nodes  map[string]*node
	slots  []*node // nil where free
	rooms  []room
	order  []int // the slots of all nodes, by the nodes' names
	spare  []int // free slots
	pods   map[podKey]*placed
	claims claimUsers

	marked     [3]int // how many nodes have each mark
	namespaces map[string]labels.Set
	topologies topologyIndex
	affinity   podAffinityIndex
	images     images
	devices    *dra.Inventory
	scores     scoreCaches
	view       fsm.View // the state that the cache reflects; claims and volumes are read from it
	scratch    scratch  // of one decision at a time
	attempt    attempt

	// diskRoom and selected last for one round. selected has the nodes that the round has chosen for new volumes, by claim.
	diskRoom *volumeutil.Room
	selected map[types.UID]string
}

func newClusterCache() *clusterCache {
	cache := &clusterCache{nodes: map[string]*node{}, pods: map[podKey]*placed{}, namespaces: map[string]labels.Set{},
		topologies: newTopologyIndex(), images: images{}, scores: scoreCaches{by: map[string]*scoreCache{}}}
	cache.affinity = newPodAffinityIndex(cache)
	return cache
}

// load builds a cache from a view.
func load(v fsm.View, limits dra.Limits) *clusterCache {
	cache := newClusterCache()
	cache.view = v
	cache.devices = dra.Load(v, limits)
	for o := range v.List("namespaces", "") {
		cache.setNamespace(v, o.Key)
	}
	for o := range v.List("nodes", "") {
		cache.setNode(v, o.Key)
	}
	return cache
}

// setNamespace updates the cached labels of a namespace from the view.
func (cache *clusterCache) setNamespace(v fsm.View, k fsm.Key) event {
	o, ok := v.Get(k)
	old, known := cache.namespaces[k.Name]
	switch {
	case !ok:
		delete(cache.namespaces, k.Name)
	case known && labels.Equals(old, o.Value.GetLabels()):
		return 0
	default:
		cache.namespaces[k.Name] = o.Value.GetLabels()
	}
	cache.affinity.forget() // terms may select namespaces by their labels
	return namespaceChanged
}

// setNode updates a node from the view. For a new node it also loads the node's pods.
func (cache *clusterCache) setNode(v fsm.View, k fsm.Key) event {
	o, ok := v.Get(k)
	n := cache.nodes[k.Name]
	switch {
	case !ok && n == nil:
		return 0
	case !ok:
		cache.dropNode(n)
		return nodeGone
	case n != nil:
		return cache.changeNode(n, o.Value.(*corev1.Node))
	}
	cache.addNode(o.Value.(*corev1.Node))
	for p := range v.ByIndex("pods", "node", k.Name) {
		cache.setPod(v, p.Key)
	}
	return nodeAdded
}

func (cache *clusterCache) addNode(obj *corev1.Node) {
	n := &node{obj: obj, slot: len(cache.slots), pods: map[podKey]*placed{}}
	if last := len(cache.spare) - 1; last >= 0 {
		n.slot = cache.spare[last]
		cache.spare = cache.spare[:last]
	} else {
		cache.slots = append(cache.slots, nil)
		cache.rooms = append(cache.rooms, room{})
	}
	cache.scores.forget()
	cache.nodes[obj.Name] = n
	cache.slots[n.slot] = n
	at, _ := cache.find(obj.Name)
	cache.order = slices.Insert(cache.order, at, n.slot)
	cache.rooms[n.slot], n.more = empty(obj)
	cache.mark(cache.rooms[n.slot].marks, 1)
	cache.topologies.set(n)
	cache.affinity.grow(len(cache.slots))
	cache.images.set(n.slot, nil, obj)
}

func (cache *clusterCache) find(name string) (int, bool) {
	return slices.BinarySearchFunc(cache.order, name, func(slot int, name string) int { return strings.Compare(cache.slots[slot].obj.Name, name) })
}

func (cache *clusterCache) dropNode(n *node) {
	for _, p := range slices.Collect(maps.Values(n.pods)) {
		cache.remove(p)
	}
	cache.mark(cache.rooms[n.slot].marks, -1)
	cache.scores.forget()
	cache.images.set(n.slot, n.obj, nil)
	at, _ := cache.find(n.obj.Name)
	cache.order = slices.Delete(cache.order, at, at+1)
	delete(cache.nodes, n.obj.Name)
	cache.topologies.clear(n.slot)
	cache.slots[n.slot] = nil
	cache.rooms[n.slot] = room{}
	cache.spare = append(cache.spare, n.slot)
}

// changeNode replaces a node's object, and returns the events that may help pending pods.
func (cache *clusterCache) changeNode(n *node, obj *corev1.Node) event {
	if n.obj.ResourceVersion == obj.ResourceVersion {
		return 0
	}
	what := nodeChanges(n.obj, obj)
	if what&nodeLabels != 0 { // the pods on it are in other domains from now on
		for _, p := range n.pods {
			cache.affinity.remove(p)
		}
	}
	if what != 0 {
		cache.scores.forget()
	}
	old := n.obj
	n.obj = obj
	if what&nodeLabels != 0 {
		cache.topologies.set(n)
		for _, p := range n.pods {
			cache.affinity.add(p)
		}
	}
	cache.images.set(n.slot, old, obj)
	if what&(nodeRoom|nodeTaints) != 0 {
		cache.mark(cache.rooms[n.slot].marks, -1)
		cache.rooms[n.slot], n.more = empty(obj)
		cache.mark(cache.rooms[n.slot].marks, 1)
		n.ports = nil
		for _, p := range n.pods {
			cache.rooms[n.slot].take(&p.need, 1)
			n.take(p, 1)
		}
	}
	return what
}

func (cache *clusterCache) mark(m marks, n int) {
	for i := range cache.marked {
		if m&(1<<i) != 0 {
			cache.marked[i] += n
		}
	}
}

// any reports whether a node has the mark.
func (cache *clusterCache) any(m marks) bool {
	for i := range cache.marked {
		if m&(1<<i) != 0 && cache.marked[i] > 0 {
			return true
		}
	}
	return false
}

// setPod updates a pod from the view. The cache holds only pods that are bound to a known node and have not ended.
func (cache *clusterCache) setPod(v fsm.View, k fsm.Key) event {
	p := cache.pods[podKey{Namespace: k.Namespace, Name: k.Name}]
	var pod *corev1.Pod
	if o, ok := v.Get(k); ok {
		pod = o.Value.(*corev1.Pod)
	}
	if pod == nil || pod.Spec.NodeName == "" || podrules.HasEnded(pod) || cache.nodes[pod.Spec.NodeName] == nil {
		if p == nil {
			return 0
		}
		cache.remove(p)
		return podGone
	}
	if p == nil {
		cache.add(pod, cache.nodes[pod.Spec.NodeName])
		return podAdded
	}
	if p.pod.ResourceVersion == pod.ResourceVersion {
		return 0
	}
	return cache.changePod(p, pod)
}

func (cache *clusterCache) changePod(p *placed, pod *corev1.Pod) event {
	old := p
	cache.remove(p)
	p = cache.add(pod, cache.nodes[pod.Spec.NodeName])
	var what event
	if old.pod.UID != pod.UID || old.on != p.on || needsLess(p.need, old.need) {
		what |= podGone
	}
	if !labels.Equals(old.pod.Labels, pod.Labels) || isLeaving(old.pod) != isLeaving(pod) {
		what |= podChanged
	}
	return what
}

// needsLess reports whether a is lower than b for any resource.
func needsLess(a, b amounts) bool {
	for i := range a.basic {
		if a.basic[i] < b.basic[i] {
			return true
		}
	}
	for name, n := range b.more {
		if a.more[name] < n {
			return true
		}
	}
	return false
}

// add records that the pod is on the node.
func (cache *clusterCache) add(pod *corev1.Pod, on *node) *placed {
	p := newPlaced(pod, on)
	cache.restore(p)
	return p
}

// restore adds a pod to its node and to all indexes. It undoes remove.
func (cache *clusterCache) restore(p *placed) {
	k := keyOf(p.pod)
	cache.pods[k] = p
	p.on.pods[k] = p
	cache.rooms[p.on.slot].take(&p.need, 1)
	p.on.take(p, 1)
	cache.claims.add(p, 1)
	p.on.claims.add(p, 1)
	cache.scores.touch(p.on.slot)
	cache.affinity.add(p)
}

// remove takes a pod off its node and out of all indexes.
func (cache *clusterCache) remove(p *placed) {
	k := keyOf(p.pod)
	delete(cache.pods, k)
	delete(p.on.pods, k)
	cache.rooms[p.on.slot].take(&p.need, -1)
	p.on.take(p, -1)
	cache.claims.add(p, -1)
	p.on.claims.add(p, -1)
	cache.scores.touch(p.on.slot)
	cache.affinity.remove(p)
}
