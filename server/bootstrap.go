package server

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/aggregator"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/controllers/servicecidr"
	"github.com/holt-project/holt/server/keyring"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/membership"
	"github.com/holt-project/holt/server/sites/gatewayapi"
	"github.com/holt-project/holt/server/writepath"
)

// apiService is the Service by which pods find the API.
const apiService = "kubernetes"

// bootstrap creates the objects that every cluster has. It tries until they exist or leadership ends.
func (s *server) bootstrap(ctx context.Context) {
	b := newBootstrapper(s)
	for ctx.Err() == nil {
		err := b.ensure(ctx)
		if err == nil {
			err = ensureRoles(ctx, b.objects)
		}
		if err == nil {
			return
		}
		s.cfg.Log.Warn("the cluster's first objects could not be made; it is tried again", "error", err)
		select {
		case <-time.After(bootstrapRetry):
		case <-ctx.Done():
		}
	}
}

// bootstrapper creates the missing objects that every cluster needs.
type bootstrapper struct {
	objects systemObjects
	keys    *encryption.Holder
	// initial holds the new cluster's CA and tokens until they are stored. initialFile is their source, for errors.
	initial      *atomic.Pointer[initialCluster]
	sites        bool
	initialFile  string
	serviceCIDRs dualstack.Prefixes
	serviceIP    netip.Addr // of the API
	port         int32
}

func newBootstrapper(s *server) *bootstrapper {
	return &bootstrapper{objects: newSystemObjects(s), keys: s.keys, sites: !s.cfg.NoSites, initial: &s.initial, initialFile: s.cfg.path(bootstrapFile),
		serviceCIDRs: s.cfg.serviceCIDRs(), serviceIP: s.cfg.serviceAddress(KubernetesAddress), port: int32(s.cfg.Port)}
}

// ensure creates the missing objects in one proposal.
func (b *bootstrapper) ensure(ctx context.Context) error {
	view := b.objects.view()
	objs, err := b.wanted(view)
	if err != nil {
		return err
	}
	var ops []fsm.Op
	for _, obj := range objs {
		if _, exists := view.Get(b.objects.key(obj)); exists {
			continue
		}
		op, err := b.createOp(obj)
		if err != nil {
			return err
		}
		ops = append(ops, op)
	}
	if b.sites && b.initial.Load() != nil {
		definitions, err := gatewayapi.CreateOps(b.objects.kinds, time.Now())
		if err != nil {
			return err
		}
		ops = append(ops, definitions...)
	}
	if len(ops) > 0 {
		_, err = b.objects.propose(ctx, ops) // an object that exists by now fails only its own op
	}
	return err
}

func (b *bootstrapper) wanted(view fsm.View) ([]fsm.Value, error) {
	objs := []fsm.Value{servicecidr.Default(b.serviceCIDRs)}
	objs = append(objs, kinds.Initial()...)
	for _, name := range []string{metav1.NamespaceDefault, metav1.NamespaceSystem, metav1.NamespacePublic, corev1.NamespaceNodeLease} {
		objs = append(objs, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}})
	}
	keys, err := keyring.ListingOf(b.keys.Ring()).Secret()
	if err != nil {
		return nil, err
	}
	objs = append(objs, b.service(), keys)
	signing, err := missingSigningKeys(view)
	if err != nil {
		return nil, err
	}
	if signing != nil {
		objs = append(objs, signing)
	}
	if _, ok := view.Get(aggregator.AuthorityKey); !ok {
		proxyCA, err := aggregator.NewAuthority(time.Now())
		if err != nil {
			return nil, err
		}
		objs = append(objs, proxyCA)
	}
	if f := b.initial.Load(); f != nil {
		authority, err := pki.LoadAuthority(f.CACert, f.CAKey)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", b.initialFile, err)
		}
		objs = append(objs, membership.Cluster{Authority: authority, GossipKey: f.GossipKey}.Secret())
		objs = append(objs, kinds.NewClusterDefaults()...)
		if b.sites { // before any Ingress, which would look like another controller's
			objs = append(objs, ingress.NewClass(true))
		}
		for _, t := range f.Tokens {
			objs = append(objs, membership.TokenSecret(t, time.Time{}))
		}
	}
	return objs, nil
}

// createOp creates the ServiceCIDR as ready, because the controllers start later.
func (b *bootstrapper) createOp(obj fsm.Value) (fsm.Op, error) {
	op, err := b.objects.createOp(obj)
	cidr, ok := obj.(*networkingv1.ServiceCIDR)
	if err != nil || !ok {
		return op, err
	}
	cidr.Status.Conditions = []metav1.Condition{servicecidr.Ready(cidr, cidr.CreationTimestamp.Time)}
	return writepath.CreateOp(b.objects.kinds.Of(cidr), cidr)
}

func (b *bootstrapper) service() *corev1.Service {
	ip := b.serviceIP.String()
	return &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: apiService,
			Labels: map[string]string{"component": "apiserver", "provider": "kubernetes"}},
		Spec: corev1.ServiceSpec{
			ClusterIP: ip, ClusterIPs: []string{ip}, Type: corev1.ServiceTypeClusterIP,
			IPFamilies: []corev1.IPFamily{dualstack.Family(b.serviceIP)}, IPFamilyPolicy: new(corev1.IPFamilyPolicySingleStack),
			Ports: []corev1.ServicePort{{Name: "https", Protocol: corev1.ProtocolTCP, Port: 443,
				TargetPort: intstr.FromInt32(b.port)}},
		},
	}
}

// systemObjects writes the objects that the server itself maintains. They skip admission, and only their metadata is
// validated: a server on a loopback address has endpoints that a client may not create.
type systemObjects struct {
	kinds   *kinds.Registry
	view    func() fsm.View
	propose func(context.Context, []fsm.Op) ([]fsm.Result, error)
}

func newSystemObjects(s *server) systemObjects {
	return systemObjects{s.kinds, s.store.View, s.raft.Propose}
}

func (s *server) createOp(obj fsm.Value) (fsm.Op, error) { return newSystemObjects(s).createOp(obj) }

func (o systemObjects) key(obj fsm.Value) fsm.Key {
	return o.kinds.Of(obj).Key(obj.GetNamespace(), obj.GetName())
}

func (o systemObjects) createOp(obj fsm.Value) (fsm.Op, error) {
	k := o.kinds.Of(obj)
	writepath.BeforeCreate(k, obj, types.UID(uuid.NewString()), time.Now(), nil)
	if err := writepath.ValidateMetadata(k, obj, nil); err != nil {
		return fsm.Op{}, err
	}
	return writepath.CreateOp(k, obj)
}

// putOp replaces old with obj, or creates obj if old is nil.
func (o systemObjects) putOp(old *fsm.Object, obj fsm.Value) (fsm.Op, error) {
	if old == nil {
		return o.createOp(obj)
	}
	k := o.kinds.Of(obj)
	if err := writepath.BeforeUpdate(k, obj, old.Value, nil); err != nil {
		return fsm.Op{}, err
	}
	if err := writepath.ValidateMetadata(k, obj, old.Value); err != nil {
		return fsm.Op{}, err
	}
	return writepath.UpdateOp(k, old, obj)
}

// write proposes the ops and returns the first failure.
func (o systemObjects) write(ctx context.Context, ops ...fsm.Op) error {
	if len(ops) == 0 {
		return nil
	}
	results, err := o.propose(ctx, ops)
	for _, r := range results {
		if err == nil {
			err = r.Err
		}
	}
	return err
}

// writeFiles writes the administrator's kubeconfig into the data folder, and on the first server the join tokens.
// Afterwards only the store has the CA's key.
func (s *server) writeFiles() error {
	if _, err := membership.LoadCluster(s.store.View()); err != nil { // the bootstrap has not run yet
		return err
	}
	if f := s.initial.Load(); f != nil {
		for role, file := range map[string]string{pki.RoleServer: serverTokenFile, pki.RoleAgent: agentTokenFile} {
			if err := datadir.WriteFile(s.cfg.path(file), []byte(f.token(role).String()+"\n")); err != nil {
				return err
			}
		}
	}
	if _, err := os.Stat(s.cfg.path(kubeconfigFile)); errors.Is(err, os.ErrNotExist) {
		if err := s.kubeconfig.write(); err != nil {
			return err
		}
	}
	if err := os.Remove(s.cfg.path(bootstrapFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	s.initial.Store(nil) // a token that is revoked must not come back with the next term
	return nil
}
