package server

import (
	"time"

	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/admission/deviceselectors"
	"github.com/holt-project/holt/server/admission/dynamic"
	"github.com/holt-project/holt/server/admission/podsecurity"
	"github.com/holt-project/holt/server/admission/resourcequota"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rbac"
	"github.com/holt-project/holt/server/controllers/gateway"
)

// admissionLog is the Raft log, or the log of a fork.
type admissionLog interface {
	resourcequota.Log
	admission.Linearizer
}

// newAdmission lists what a write has to pass, in Kubernetes' order.
func newAdmission(s *server, log admissionLog, authz *auth.Authorizer) (admission.Chain, error) {
	standards, err := podsecurity.New()
	if err != nil {
		return admission.Chain{}, err
	}
	return admission.Chain{
		Subresource: []admission.Step{admission.NodeRestriction()},
		Mutating: []admission.Step{
			admission.Current(s.store, log),
			admission.NodeRestriction(),
			admission.NamespaceLifecycle(s.store, log),
			admission.LimitRangeDefaults(),
			admission.ServiceAccount(s.store, log),
			admission.TaintNewNodes(),
			admission.Priority(),
			admission.DefaultTolerations(s.cfg.UnreachableSeconds),
			admission.DefaultStorageClass(),
			admission.StorageInUseProtection(),
			admission.RuntimeClass(),
			admission.DefaultIngressClass(),
		},
		Completing: []admission.Step{
			admission.Certificates(authz, time.Now),
			admission.DeviceAdministration(),
			admission.NewServiceAllocator(s.cfg.serviceCIDRs(), admission.DefaultNodePorts, s.store, log).Step,
		},
		Validating: []admission.Step{
			deviceselectors.Step,
			admission.LimitRanges(),
			standards.Step,
			admission.OneDefaultPriority(),
			admission.ClaimResize(),
			admission.ACMESettings(),
			admission.ServiceCIDRs(s.cfg.clusterCIDRs(), balancerRanges(s.cfg.LoadBalancerRanges), s.cfg.Bind, s.cfg.VirtualIP),
			admission.LoadBalancerRanges(s.cfg.clusterCIDRs()),
			admission.Sites(),
			gateway.Admission(gatewayConfig(s)),
			rbac.Guard(authz),
		},
		Dynamic: dynamic.New(dynamic.Config{Kinds: s.kinds, View: s.store.View, Clients: s.services, Authz: authz, Fields: s.fields, Log: s.cfg.Log}),
		Final: []admission.Step{
			admission.AfterWebhooks(s.store, admission.NamespaceLifecycle(s.store, log)),
			resourcequota.New(s.store, log, time.Now).Step, // the last: it reserves
		},
	}, nil
}
