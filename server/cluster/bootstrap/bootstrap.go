package bootstrap

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/api/aggregator"
	"github.com/holt-project/holt/server/auth/tokens"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/controllers/servicecidr"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/bundle"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/objects/volumesnapshotapi"
	"github.com/holt-project/holt/server/objects/writepath"
	"github.com/holt-project/holt/server/sites/gatewayapi"
)

// apiService is the Service by which pods find the API.
const apiService = "kubernetes"

// retryDelay is how long Run waits after a failure.
const retryDelay = 200 * time.Millisecond

// Config describes the cluster whose objects a Bootstrapper writes.
type Config struct {
	Kinds *kinds.Registry
	Store *fsm.Store
	Raft  *consensus.Server
	Keys  *encryption.Holder
	// SecretsFile is the source of a new cluster's Secrets, for errors.
	SecretsFile string
	// Console opens the console's port in a new cluster.
	Console bool
	// Sites adds the IngressClass and the Gateway API CRDs to a new cluster.
	Sites        bool
	ServiceCIDRs dualstack.Prefixes
	// Encryption is the setting of a new cluster.
	Encryption nodenet.Encryption
	// NoHistory tells the nodes to keep no logs of deleted pods.
	NoHistory bool
	// ServiceIP is the address of the API's Service. Port is the port of the servers behind it.
	ServiceIP netip.Addr
	Port      int32
	Log       *slog.Logger
}

// Bootstrapper creates the missing objects that every cluster needs.
type Bootstrapper struct {
	cfg     Config
	objects systemObjects
	secrets atomic.Pointer[Secrets]
}

// New creates a Bootstrapper. secrets is nil unless this server creates the cluster.
func New(c Config, secrets *Secrets) *Bootstrapper {
	b := &Bootstrapper{cfg: c, objects: systemObjects{c.Kinds, c.Store.View, c.Raft.Propose}}
	b.secrets.Store(secrets)
	return b
}

// Secrets returns the secrets of a new cluster, or nil after ForgetSecrets.
func (b *Bootstrapper) Secrets() *Secrets { return b.secrets.Load() }

// ForgetSecrets is called once the store has the secrets. Otherwise the next term would bring a revoked token back.
func (b *Bootstrapper) ForgetSecrets() { b.secrets.Store(nil) }

// Run creates the objects that every cluster has. It tries until they exist or leadership ends.
func (b *Bootstrapper) Run(ctx context.Context) {
	for ctx.Err() == nil {
		err := b.ensure(ctx)
		if err == nil {
			err = ensureRoles(ctx, b.objects)
		}
		if err == nil {
			return
		}
		b.cfg.Log.Warn("could not create the cluster's system objects; retrying", "error", err)
		sleep.For(ctx, retryDelay)
	}
}

// ensure creates the missing objects in one proposal.
func (b *Bootstrapper) ensure(ctx context.Context) error {
	view := b.objects.view()
	objs, err := b.desiredObjects(view)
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
	for _, api := range b.bundles() {
		crdOps, err := api.CreateOps(b.objects.kinds, time.Now())
		if err != nil {
			return err
		}
		ops = append(ops, crdOps...)
	}
	if len(ops) > 0 {
		// The results of single ops are ignored. An op fails if its object exists by now, and an object that is still
		// missing is proposed again when KeepEndpoints next calls ensure.
		_, err = b.objects.propose(ctx, ops)
	}
	return err
}

// bundles returns the CRD bundles for a new cluster. An existing cluster only gets them on request, so that an upgrade
// never adds CRDs.
func (b *Bootstrapper) bundles() []bundle.Bundle {
	switch {
	case b.Secrets() == nil:
		return nil
	case b.cfg.Sites:
		return []bundle.Bundle{volumesnapshotapi.Bundle(), gatewayapi.Bundle()}
	}
	return []bundle.Bundle{volumesnapshotapi.Bundle()}
}

func (b *Bootstrapper) desiredObjects(view fsm.View) ([]fsm.Value, error) {
	objs := []fsm.Value{servicecidr.Default(b.cfg.ServiceCIDRs)}
	objs = append(objs, kinds.Initial()...)
	namespaces := []string{metav1.NamespaceDefault, metav1.NamespaceSystem, metav1.NamespacePublic, corev1.NamespaceNodeLease}
	for _, name := range namespaces {
		objs = append(objs, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}})
	}
	keys, err := keyring.Secret(keyring.ListingOf(b.cfg.Keys.Ring()))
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
	secrets := b.Secrets()
	if secrets == nil {
		return objs, nil
	}
	initial, err := b.newClusterObjects(view, secrets)
	if err != nil {
		return nil, err
	}
	return append(objs, initial...), nil
}

// newClusterObjects returns the objects that are only created along with a new cluster.
func (b *Bootstrapper) newClusterObjects(view fsm.View, secrets *Secrets) ([]fsm.Value, error) {
	authority, err := pki.LoadAuthority(secrets.CACert, secrets.CAKey)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", b.cfg.SecretsFile, err)
	}
	clusterSecret := clusterkeys.Secret(authority, secrets.GossipKey)
	objs := []fsm.Value{clusterSecret}
	// This function runs until ForgetSecrets, even after a restart. Only the first proposal may turn the trash on, because
	// deleting the setting is how an administrator turns it off.
	if _, bootstrapped := view.Get(b.objects.key(clusterSecret)); !bootstrapped {
		objs = append(objs, volumedata.TrashSetting(volumedata.DefaultKeep), safedefaults.Marker())
		objs = append(objs, podmove.Setting(), b.cfg.Encryption.Setting()) // the same goes for rebalancing and encryption
	}
	objs = append(objs, kinds.NewClusterDefaults()...)
	// The record must exist before any Ingress, or that Ingress's hosts would be kept.
	objs = append(objs, external.Record{}.ConfigMap())
	if b.cfg.Sites {
		// The class must exist before any Ingress, or that Ingress would seem to belong to another controller.
		objs = append(objs, ingress.NewClass(true))
	}
	if b.cfg.Console {
		open := protected.ConsoleOpen
		objs = append(objs, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: open.Namespace, Name: open.Name}})
	}
	for _, t := range secrets.Tokens {
		objs = append(objs, fileTokenSecret(t, time.Now()))
	}
	return objs, nil
}

// createOp creates the ServiceCIDR as ready, because the controllers start later.
func (b *Bootstrapper) createOp(obj fsm.Value) (fsm.Op, error) {
	op, err := CreateOp(b.objects.kinds, obj)
	cidr, ok := obj.(*networkingv1.ServiceCIDR)
	if err != nil || !ok {
		return op, err
	}
	cidr.Status.Conditions = []metav1.Condition{servicecidr.Ready(cidr, cidr.CreationTimestamp.Time)}
	return writepath.CreateOp(b.objects.kinds.Of(cidr), cidr)
}

func (b *Bootstrapper) service() *corev1.Service {
	ip := b.cfg.ServiceIP.String()
	return &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: apiService,
			Labels: map[string]string{"component": "apiserver", "provider": "kubernetes"}},
		Spec: corev1.ServiceSpec{
			ClusterIP:      ip,
			ClusterIPs:     []string{ip},
			Type:           corev1.ServiceTypeClusterIP,
			IPFamilies:     []corev1.IPFamily{dualstack.Family(b.cfg.ServiceIP)},
			IPFamilyPolicy: new(corev1.IPFamilyPolicySingleStack),
			Ports: []corev1.ServicePort{{Name: "https", Protocol: corev1.ProtocolTCP, Port: 443,
				TargetPort: intstr.FromInt32(b.cfg.Port)}},
		},
	}
}

// missingSigningKeys returns a Secret with a new key that signs tokens. It returns nil if the state has such a Secret.
func missingSigningKeys(v fsm.View) (*corev1.Secret, error) {
	if tokens.Stored(v) {
		return nil, nil
	}
	key, err := tokens.NewKey()
	if err != nil {
		return nil, err
	}
	return tokens.Ring{key}.Secret()
}
