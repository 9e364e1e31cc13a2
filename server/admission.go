package server

import (
	"net/netip"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/admission/deviceselectors"
	"github.com/holt-project/holt/server/admission/dynamic"
	"github.com/holt-project/holt/server/admission/escalation"
	"github.com/holt-project/holt/server/admission/podsecurity"
	"github.com/holt-project/holt/server/admission/resourcequota"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/controllers/externalhosts"
	"github.com/holt-project/holt/server/controllers/gateway"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/managedfields"
	"github.com/holt-project/holt/server/sites"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

// admissionLog is the Raft log, or the log of a fork.
type admissionLog interface {
	resourcequota.Log
	admission.Linearizer
}

// newAdmission lists the steps that a write has to pass, in the same order as in Kubernetes. reg, store, log and site
// belong either to the cluster or, for holt plan, to a fork of its state.
func newAdmission(cfg *Config, reg *kinds.Registry, store *fsm.Store, log admissionLog, site sites.Sites,
	authz *auth.Authorizer, fields *managedfields.Tracker, webhooks *serviceclient.Pool) (admission.Chain, error) {
	standards, err := podsecurity.New()
	if err != nil {
		return admission.Chain{}, err
	}
	return admission.Chain{
		Subresource: []admission.Step{admission.NodeRestriction()},
		Mutating: []admission.Step{
			admission.Current(store, log),
			admission.NodeRestriction(),
			admission.NamespaceLifecycle(store, log),
			admission.LimitRangeDefaults(),
			admission.ServiceAccount(store, log),
			admission.TaintNewNodes(),
			admission.Priority(),
			admission.DefaultTolerations(cfg.UnreachableSeconds),
			admission.DefaultStorageClass(),
			admission.StorageInUseProtection(),
			admission.RuntimeClass(),
			admission.DefaultIngressClass(),
		},
		Completing: []admission.Step{
			admission.CompletePod(),
			admission.ClaimPlacement(authz),
			admission.ClaimBackups(),
			admission.VolumePhaseTime(time.Now),
			admission.DeviceTaintTime(time.Now),
			admission.Certificates(authz, time.Now),
			admission.DeviceAdministration(),
			admission.ResourceClaimStatus(authz),
			admission.NewServiceAllocator(cfg.serviceCIDRs(), admission.DefaultNodePorts, store, log).Step,
		},
		Validating: []admission.Step{
			deviceselectors.Step,
			admission.LimitRanges(),
			standards.Step,
			admission.OneDefaultPriority(),
			admission.ClaimResize(),
			admission.PodResize,
			admission.AgentRelease,
			admission.NodeRemoval,
			admission.RecordInUse,
			admission.PushedImages,
			admission.ACMESettings(),
			admission.ServiceCIDRs(cfg.clusterCIDRs(), balancerRanges(cfg.LoadBalancerRanges), cfg.Bind, cfg.sharedIP()),
			admission.LoadBalancerRanges(cfg.clusterCIDRs()),
			admission.PodRanges{
				First:     cfg.clusterCIDRs(),
				Services:  cfg.serviceCIDRs(),
				Balancers: balancerRanges(cfg.LoadBalancerRanges),
				Servers:   []netip.Addr{cfg.Bind, cfg.sharedIP()},
			}.Step,
			admission.PodEncryption,
			admission.Sleep,
			admission.SiteSizes,
			admission.Sites(),
			externalhosts.Admission,
			gateway.Admission(site.Gateways),
			escalation.Guard(authz),
		},
		Dynamic: dynamic.New(dynamic.Config{Kinds: reg, View: store.View, Clients: webhooks, Authz: authz, Fields: fields,
			Log: cfg.Log}),
		Limits: admission.NamespaceLimits(store),
		Final: []admission.Step{
			admission.AfterWebhooks(store, admission.NamespaceLifecycle(store, log)),
			resourcequota.New(store, log, time.Now).Step, // must be last, because it reserves quota
		},
	}, nil
}

func balancerRanges(flags []loadbalancer.Range) func(fsm.View) []loadbalancer.Range {
	return func(v fsm.View) []loadbalancer.Range { return portclaim.Ranges(v, flags) }
}
