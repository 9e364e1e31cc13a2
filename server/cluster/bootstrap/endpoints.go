package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/peers"
)

// endpointsInterval is how often the API's endpoints are compared with the members. A change in gossip triggers it sooner.
const endpointsInterval = 10 * time.Second

// EndpointsKey is the key of the API's EndpointSlice.
var EndpointsKey = fsm.Key{Resource: "endpointslices.discovery.k8s.io", Namespace: metav1.NamespaceDefault, Name: apiService}

// KeepEndpoints keeps the API's EndpointSlice equal to the live servers. It also restores deleted bootstrap objects,
// such as the API's Service. self is this server's name. A failed round is logged, and the next round tries again.
func (b *Bootstrapper) KeepEndpoints(ctx context.Context, self string, pool *gossip.Pool) {
	alive := peers.ServerAlive(pool)
	e := apiEndpoints{
		objects:    b.objects,
		family:     dualstack.Family(b.cfg.ServiceIP),
		port:       b.cfg.Port,
		members:    b.cfg.Raft.Members,
		alive:      func(name string) bool { return name == self || alive(name) },
		noHistory:  b.cfg.NoHistory,
		externalIP: func(name string) string { return pool.Note(gossip.MemberName(pki.RoleServer, name)) },
	}
	for ctx.Err() == nil {
		changed := pool.Changed()
		// The endpoints are written even if another object could not be restored.
		ensureErr := b.ensure(ctx)
		writeErr := e.write(ctx)
		if err := errors.Join(ensureErr, writeErr); err != nil && ctx.Err() == nil {
			b.cfg.Log.Warn("could not update the API's endpoints", "error", err)
		}
		select {
		case <-changed:
		case <-time.After(endpointsInterval):
		case <-ctx.Done():
		}
	}
}

// apiEndpoints writes the EndpointSlice of the API's Service.
type apiEndpoints struct {
	objects   systemObjects
	family    corev1.IPFamily
	port      int32
	members   func() []consensus.Member
	alive     func(server string) bool
	noHistory bool
	// externalIP returns the address at which a live server answers from outside, or "".
	externalIP func(server string) string
}

func (e apiEndpoints) write(ctx context.Context) error {
	desired := e.desiredSlice()
	old, exists := e.objects.view().Get(e.objects.key(desired))
	if exists {
		next := old.Value.DeepCopyObject().(*discoveryv1.EndpointSlice)
		sameEndpoints := equality.Semantic.DeepEqual(next.Endpoints, desired.Endpoints)
		samePorts := equality.Semantic.DeepEqual(next.Ports, desired.Ports)
		sameLabel := next.Labels[podlogs.OffLabel] == desired.Labels[podlogs.OffLabel]
		sameExternal := next.Annotations[nodenet.ServersAnnotation] == desired.Annotations[nodenet.ServersAnnotation]
		if sameEndpoints && samePorts && sameLabel && sameExternal {
			return nil
		}
		next.Endpoints = desired.Endpoints
		next.Ports = desired.Ports
		delete(next.Labels, podlogs.OffLabel)
		next.Labels = labels.Merge(next.Labels, desired.Labels)
		delete(next.Annotations, nodenet.ServersAnnotation)
		for key, value := range desired.Annotations {
			metav1.SetMetaDataAnnotation(&next.ObjectMeta, key, value)
		}
		desired = next
	}
	op, err := e.objects.putOp(old, desired)
	if err != nil {
		return err
	}
	return e.objects.write(ctx, op)
}

func (e apiEndpoints) desiredSlice() *discoveryv1.EndpointSlice {
	name := "https"
	port := e.port
	protocol := corev1.ProtocolTCP
	ready := true
	slice := &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: apiService,
			Labels: map[string]string{discoveryv1.LabelServiceName: apiService}},
		AddressType: discoveryv1.AddressType(e.family),
		Ports:       []discoveryv1.EndpointPort{{Name: &name, Port: &port, Protocol: &protocol}},
	}
	if e.noHistory {
		slice.Labels[podlogs.OffLabel] = "true"
	}
	for _, m := range e.members() {
		if e.alive(m.Name) {
			slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{
				Addresses: []string{peers.Host(m.Address)}, Conditions: discoveryv1.EndpointConditions{Ready: &ready}})
		}
	}
	if servers := e.externalServers(); len(servers) > 0 {
		slice.Annotations = map[string]string{nodenet.ServersAnnotation: servers.String()}
	}
	slices.SortFunc(slice.Endpoints, func(a, b discoveryv1.Endpoint) int { return cmp.Compare(a.Addresses[0], b.Addresses[0]) })
	return slice
}

func (e apiEndpoints) externalServers() nodenet.ExternalServers {
	servers := nodenet.ExternalServers{}
	for _, m := range e.members() {
		cluster, clusterErr := netip.ParseAddr(peers.Host(m.Address))
		external, externalErr := netip.ParseAddr(e.externalIP(m.Name))
		if clusterErr == nil && externalErr == nil && external != cluster {
			servers[cluster] = external
		}
	}
	return servers
}
