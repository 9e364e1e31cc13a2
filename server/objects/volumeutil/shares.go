package volumeutil

import (
	"strings"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/tenants"
)

// holdings is what each namespace has of the nodes' space and of the ports. Finding the owner of a record is slow, so the stored
// records are counted only when a share needs them.
type holdings struct {
	tenants map[string]limits.Tenant
	// storedBytes is by node and then by namespace.
	storedBytes  map[string]map[string]int64
	plannedBytes map[holder]int64
	// storedPorts and plannedPorts are by namespace. storedPorts is nil until it is counted.
	storedPorts, plannedPorts map[string]int64
	// mirrors has the stored records that use a port. It is nil until it is listed.
	mirrors []*copies.VolumeCopies
}

type holder struct{ node, namespace string }

func newHoldings() *holdings {
	return &holdings{tenants: map[string]limits.Tenant{}, storedBytes: map[string]map[string]int64{},
		plannedBytes: map[holder]int64{}, plannedPorts: map[string]int64{}}
}

// TakeFor is like Take, and counts the change toward the shares of the record's namespace.
func (r *Room) TakeFor(namespace, name string, spec *copies.Spec) {
	old := r.spec(name)
	for _, c := range spec.Copies {
		r.held.plannedBytes[holder{c.Node, namespace}] += spec.ReservedOn(c.Node) - old.ReservedOn(c.Node)
	}
	if spec.Mirror != nil && old.Mirror == nil {
		r.held.plannedPorts[namespace]++
	}
	r.Take(name, spec)
}

// CheckShare returns an error for users if more bytes on the node would exceed the namespace's share. It is for new data only.
// A copy that moves or replaces another one needs nothing but free space.
func (r *Room) CheckShare(namespace, node string, more int64) error {
	used := func() int64 { return r.storedBytes(node)[namespace] + r.held.plannedBytes[holder{node, namespace}] }
	pool := limits.Pool{Size: r.offer(node).size, Free: r.Free(node), Used: used}
	return limits.VolumeShare.Check(r.tenant(namespace), pool, more)
}

// checkPortShare returns an error for users if another replicated volume would exceed the namespace's share of the ports.
func (r *Room) checkPortShare(namespace string) error {
	const size = ports.LastMirror - ports.FirstMirror + 1
	used := func() int64 { return r.storedPorts()[namespace] + r.held.plannedPorts[namespace] }
	pool := limits.Pool{Size: size, Free: size - int64(len(r.mirrors())), Used: used}
	for _, planned := range r.held.plannedPorts {
		pool.Free -= planned
	}
	return limits.ReplicatedPortShare.Check(r.tenant(namespace), pool, 1)
}

func (r *Room) tenant(namespace string) limits.Tenant {
	tenant, known := r.held.tenants[namespace]
	if !known {
		tenant = tenants.Of(r.view, namespace)
		r.held.tenants[namespace] = tenant
	}
	return tenant
}

// storedBytes returns the bytes that the stored records reserve on a node, by namespace.
func (r *Room) storedBytes(node string) map[string]int64 {
	if r.held.storedBytes[node] == nil {
		bytes := map[string]int64{}
		for o := range r.view.ByIndex(copies.Store, kinds.ByCopy, node) {
			record := o.Value.(*copies.VolumeCopies)
			bytes[namespaceOf(r.view, record)] += record.Spec.ReservedOn(node)
		}
		r.held.storedBytes[node] = bytes
	}
	return r.held.storedBytes[node]
}

// storedPorts returns the number of stored replicated volumes, by namespace.
func (r *Room) storedPorts() map[string]int64 {
	if r.held.storedPorts == nil {
		r.held.storedPorts = map[string]int64{}
		for _, record := range r.mirrors() {
			r.held.storedPorts[namespaceOf(r.view, record)]++
		}
	}
	return r.held.storedPorts
}

func (r *Room) mirrors() []*copies.VolumeCopies {
	if r.held.mirrors == nil {
		r.held.mirrors = []*copies.VolumeCopies{}
		for o := range r.view.List(copies.Store, "") {
			if record := o.Value.(*copies.VolumeCopies); record.Spec.Mirror != nil {
				r.held.mirrors = append(r.held.mirrors, record)
			}
		}
	}
	return r.held.mirrors
}

// namespaceOf returns the namespace whose data a record holds, or "" if nothing refers to it. Retained data keeps its namespace.
func namespaceOf(v fsm.View, record *copies.VolumeCopies) string {
	if record.Spec.Snapshot {
		name := contentPrefix + strings.TrimPrefix(record.Name, snapshotPrefix)
		if c := Decode[snapshotv1.VolumeSnapshotContent](v, fsm.Key{Resource: SnapshotContents, Name: name}); c != nil {
			return c.Spec.VolumeSnapshotRef.Namespace
		}
		return ""
	}
	if pv := Volume(v, record.Name); pv != nil && pv.Spec.ClaimRef != nil {
		return pv.Spec.ClaimRef.Namespace
	}
	return volumedata.LabelOfRecord(record).Namespace
}
