package dra

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/celguard"
)

// maxSelectors bounds the compiled CEL expressions in memory.
const maxSelectors = 64

// features are the allocator's features that Kubernetes enables by default.
var features = structured.Features{AdminAccess: true, PrioritizedList: true, PartitionableDevices: true, DeviceTaints: true,
	DeviceBindingAndStatus: true, ConsumableCapacity: true, FractionalCapacityRange: true}

// selectors returns the cache of compiled expressions. The first call builds CEL's environment, which takes megabytes.
type selectors func() (*cel.Cache, error)

func newSelectors() selectors {
	return sync.OnceValues(func() (*cel.Cache, error) {
		if _, err := celguard.Environment(); err != nil {
			return nil, err
		}
		return cel.NewCache(maxSelectors, cel.Features{EnableConsumableCapacity: true}), nil
	})
}

// query is all that the allocator reads of a pod.
type query struct {
	Claims   []queriedClaim
	Extended extendedRequests
}

// queriedClaim has the name of the pod's entry, because the names of generated claims differ from replica to replica.
type queriedClaim struct {
	Entry string
	Spec  *resourcev1.ResourceClaimSpec
}

func (q *query) empty() bool { return len(q.Claims)+len(q.Extended) == 0 }

// on returns the claims to allocate on the node. The claim for extended resources is the last.
func (q *query) on(node *corev1.Node) (claims []*resourcev1.ResourceClaim) {
	for _, c := range q.Claims {
		claims = append(claims, &resourcev1.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Name: c.Entry}, Spec: *c.Spec})
	}
	if extended := q.Extended.on(node); len(extended) > 0 {
		claims = append(claims, &resourcev1.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Name: extendedEntry}, Spec: extended.spec()})
	}
	return claims
}

// verdict is the allocator's answer for one node.
type verdict struct {
	allocations []resourcev1.AllocationResult // in the order of query.on
	refusal     string
	// fatal keeps the pod off all nodes, as in Kubernetes: a selector that fails must not pass unnoticed.
	fatal bool
}

// snapshot is the input of a job. It shares only immutable objects with the inventory.
type snapshot struct {
	view        fsm.View
	query       query
	nodes       []*corev1.Node
	slices      []*resourcev1.ResourceSlice
	allocations map[fsm.Key]*resourcev1.AllocationResult
}

// snapshot gathers the pools that the nodes may reach.
func (inv *Inventory) snapshot(q query, nodes []*corev1.Node) *snapshot {
	s := &snapshot{view: inv.view, query: q, nodes: nodes, allocations: map[fsm.Key]*resourcev1.AllocationResult{}}
	pools := map[poolID]int{}
	maps.Copy(pools, inv.reach[anyNode])
	for _, node := range nodes {
		maps.Copy(pools, inv.reach[node.Name])
	}
	for id := range pools {
		s.slices = slices.AppendSeq(s.slices, maps.Values(inv.pools[id].slices))
		maps.Copy(s.allocations, inv.pools[id].allocations)
	}
	return s
}

// allocate returns the verdicts of the nodes, up to the first fatal one or the timeout. If the allocator cannot be set up,
// the error becomes a fatal verdict for the first node.
func (s *snapshot) allocate(ctx context.Context, compiled selectors, timeout time.Duration) map[string]verdict {
	cache, err := compiled()
	if err != nil {
		return map[string]verdict{s.nodes[0].Name: {refusal: err.Error(), fatal: true}}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	allocator, err := structured.NewAllocator(ctx, features, s.allocated(), classLister{s.view}, s.tainted(), cache)
	if err != nil {
		return map[string]verdict{s.nodes[0].Name: {refusal: err.Error(), fatal: true}}
	}
	verdicts := map[string]verdict{}
	for i, node := range s.nodes {
		v := allocateOn(ctx, allocator, node, s.query.on(node))
		if v.fatal && ctx.Err() != nil {
			if i > 0 { // the node has not had the whole time, so the next job starts with it
				break
			}
			v.refusal = "timed out trying to allocate devices on node " + node.Name
		}
		verdicts[node.Name] = v
		if v.fatal {
			break
		}
	}
	return verdicts
}

func allocateOn(ctx context.Context, allocator structured.Allocator, node *corev1.Node, claims []*resourcev1.ResourceClaim) (v verdict) {
	defer func() { // users write the allocator's input, and a panic would crash one leader after another
		if cause := recover(); cause != nil {
			v = verdict{refusal: fmt.Sprint("the device allocator failed: ", cause), fatal: true}
		}
	}()
	// ErrFailedAllocationOnNode rules out only this node. Any other error is fatal, which stops the search on all nodes.
	switch allocations, err := allocator.Allocate(ctx, node, claims); {
	case err != nil:
		return verdict{refusal: err.Error(), fatal: !errors.Is(err, structured.ErrFailedAllocationOnNode)}
	case len(allocations) != len(claims):
		return verdict{refusal: NoDevices}
	default:
		return verdict{allocations: allocations}
	}
}

// allocated returns the devices and capacities that are taken. Admin access takes nothing.
func (s *snapshot) allocated() structured.AllocatedState {
	state := structured.AllocatedState{AllocatedDevices: sets.New[structured.DeviceID](),
		AllocatedSharedDeviceIDs: sets.New[structured.SharedDeviceID](), AggregatedCapacity: structured.NewConsumedCapacityCollection()}
	for _, allocation := range s.allocations {
		for _, r := range allocation.Devices.Results {
			switch id := structured.MakeDeviceID(r.Driver, r.Pool, r.Device); {
			case ptr.Deref(r.AdminAccess, false):
			case r.ShareID == nil:
				state.AllocatedDevices.Insert(id)
			default:
				state.AllocatedSharedDeviceIDs.Insert(structured.MakeSharedDeviceID(id, r.ShareID))
				state.AggregatedCapacity.Insert(structured.NewDeviceConsumedCapacity(id, r.ConsumedCapacity))
			}
		}
	}
	return state
}

// tainted returns the slices with the taints of the DeviceTaintRules.
func (s *snapshot) tainted() []*resourcev1.ResourceSlice {
	all := slices.Clone(s.slices)
	for o := range s.view.List(TaintRules, "") {
		rule := &o.Value.(*resourcev1.DeviceTaintRule).Spec
		for i, slice := range s.slices {
			for j := range slice.Spec.Devices {
				if !selects(rule.DeviceSelector, poolOf(slice), slice.Spec.Devices[j].Name) {
					continue
				}
				if all[i] == slice {
					all[i] = slice.DeepCopy()
				}
				all[i].Spec.Devices[j].Taints = append(all[i].Spec.Devices[j].Taints, rule.Taint)
			}
		}
	}
	return all
}

func selects(s *resourcev1.DeviceTaintSelector, pool poolID, device string) bool {
	return s != nil && ptr.Deref(s.Driver, pool.driver) == pool.driver && ptr.Deref(s.Pool, pool.name) == pool.name &&
		ptr.Deref(s.Device, device) == device
}

// classLister gives the allocator the DeviceClasses of a view.
type classLister struct{ view fsm.View }

func (l classLister) List() (all []*resourcev1.DeviceClass, _ error) {
	for o := range l.view.List(Classes, "") {
		all = append(all, o.Value.(*resourcev1.DeviceClass))
	}
	return all, nil
}

func (l classLister) Get(name string) (*resourcev1.DeviceClass, error) {
	if class := get[*resourcev1.DeviceClass](l.view, fsm.Key{Resource: Classes, Name: name}); class != nil {
		return class, nil
	}
	return nil, fsm.ErrNotFound
}
