package server

import (
	"context"
	"crypto/x509"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth/tokens"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/acme"
	"github.com/holt-project/holt/server/controllers/apiservice"
	"github.com/holt-project/holt/server/controllers/attachdetach"
	"github.com/holt-project/holt/server/controllers/clusterroleaggregation"
	"github.com/holt-project/holt/server/controllers/cronjob"
	"github.com/holt-project/holt/server/controllers/daemonset"
	"github.com/holt-project/holt/server/controllers/definitions"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/devicetainteviction"
	"github.com/holt-project/holt/server/controllers/disruption"
	"github.com/holt-project/holt/server/controllers/endpoints"
	"github.com/holt-project/holt/server/controllers/endpointslice"
	"github.com/holt-project/holt/server/controllers/endpointslicemirroring"
	"github.com/holt-project/holt/server/controllers/ephemeral"
	"github.com/holt-project/holt/server/controllers/eventttl"
	"github.com/holt-project/holt/server/controllers/garbage"
	"github.com/holt-project/holt/server/controllers/gateway"
	"github.com/holt-project/holt/server/controllers/horizontalpodautoscaler"
	"github.com/holt-project/holt/server/controllers/imagegc"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/controllers/job"
	"github.com/holt-project/holt/server/controllers/loadbalancer"
	"github.com/holt-project/holt/server/controllers/namespace"
	"github.com/holt-project/holt/server/controllers/nodehealth"
	"github.com/holt-project/holt/server/controllers/nodeipam"
	"github.com/holt-project/holt/server/controllers/nodelifecycle"
	"github.com/holt-project/holt/server/controllers/noderole"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/controllers/podgc"
	"github.com/holt-project/holt/server/controllers/policystatus"
	"github.com/holt-project/holt/server/controllers/rebalance"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/controllers/replicatedvolume"
	"github.com/holt-project/holt/server/controllers/resourceclaim"
	"github.com/holt-project/holt/server/controllers/resourcequota"
	"github.com/holt-project/holt/server/controllers/rolloutguard"
	"github.com/holt-project/holt/server/controllers/rootca"
	"github.com/holt-project/holt/server/controllers/serviceaccount"
	"github.com/holt-project/holt/server/controllers/servicecidr"
	"github.com/holt-project/holt/server/controllers/signing"
	"github.com/holt-project/holt/server/controllers/statefulset"
	"github.com/holt-project/holt/server/controllers/ttlafterfinished"
	"github.com/holt-project/holt/server/controllers/volumeprotection"
	"github.com/holt-project/holt/server/controllers/volumesnapshot"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/scheduler"
	"github.com/holt-project/holt/server/sites"
	"github.com/holt-project/holt/server/transport/peers"
)

// The leader runs the controllers of these five lists. A new controller goes into the first list that fits:
//
//	list                  for a controller that                                 webhooks, policies   holt plan
//	nodeControllers       must work while nodes are lost                        no                   no
//	workloadControllers   turns manifests into pods                             yes                  yes
//	siteControllers       belongs to Ingresses or Gateways                      yes                  no
//	serviceControllers    gives Services their addresses                        yes                  no
//	otherControllers      does anything else                                    yes                  no
//
// The leader creates new controllers for each term. holt plan also runs a scheduler, a rollout guard and a load balancer
// controller of its own.

// nodeControllers handle lost nodes. Their writes skip admission webhooks and policies, because a webhook may be running on
// the very node that was lost.
func nodeControllers(ctx context.Context, cfg *Config, detector *nodehealth.Detector, agents peers.AgentPool) []controllers.Controller {
	return []controllers.Controller{
		nodehealth.New(detector, cfg.GossipPort, time.Now()),
		nodehealth.NewAPIWatch(agents),
		nodelifecycle.NewFencing(),
		nodelifecycle.New(ctx, detector, agents.Confirm, cfg.UnreachableSeconds),
		attachdetach.New(),
		replicatedvolume.New(),
		replicatedvolume.NewEncryption(),
	}
}

// workloadControllers turn manifests into pods. holt plan runs them on a fork of the state, so they must depend on
// nothing but the view and the time.
func workloadControllers(reg *kinds.Registry) []controllers.Controller {
	return []controllers.Controller{
		definitions.NewNaming(reg),
		serviceaccount.New(),
		rootca.New(),
		resourcequota.New(namespaced(reg)),
		deployment.New(),
		replicaset.New(),
		replicaset.NewReplicationControllers(),
		statefulset.New(),
		daemonset.New(),
		job.New(),
		disruption.New(reg),
		ephemeral.New(),
		persistentvolume.New(),
		resourceclaim.New(),
	}
}

// siteControllers write the statuses of Ingresses and Gateways.
func siteControllers(site sites.Sites) []controllers.Controller {
	if site.Off {
		return []controllers.Controller{ingress.NewRemoval(), acme.NewIngressConditions()}
	}
	return []controllers.Controller{
		acme.NewIngressConditions(),
		ingress.New(site.HostClaims()...),
		gateway.New(site.Gateways),
	}
}

// serviceControllers give Services their addresses.
func serviceControllers(c *Config, site sites.Sites) []controllers.Controller {
	return []controllers.Controller{
		servicecidr.New(c.serviceCIDRs()),
		servicecidr.NewAddresses(),
		newLoadBalancers(c, site),
	}
}

func newLoadBalancers(c *Config, site sites.Sites) controllers.Controller {
	return loadbalancer.New(loadbalancer.Config{Off: c.NoLoadBalancers, Ranges: c.LoadBalancerRanges, VirtualIP: c.sharedIP(),
		Reserved: reservedPorts(c), ConsolePort: c.Console.Port, Sites: site.PortClaims()})
}

// otherControllers are the controllers that fit no other list.
func otherControllers(ctx context.Context, cfg *Config, reg *kinds.Registry, issuer *tokens.Authority, webhooks admission.Dynamic,
	c *clients, scheduling scheduler.Meter) []controllers.Controller {
	return append(keyControllers(issuer),
		nodeipam.New(cfg.clusterCIDRs()...),
		noderole.New(),
		podgc.New(podgc.Threshold),
		devicetainteviction.New(),
		scheduler.NewWithWebhooks(func() bool {
			return webhooks.MayCall(reg.ByStore("pods"), admission.Create, "binding")
		}, scheduling),
		rebalance.New(scheduler.MoveTargets),
		cronjob.New(),
		ttlafterfinished.New(),
		rolloutguard.New(ctx, c.collector),
		horizontalpodautoscaler.New(ctx, reg, c.usage, c.customMetrics, c.openLoad),
		apiservice.NewAvailability(c.apiServers),
		endpointslice.New(),
		endpoints.New(),
		endpointslicemirroring.New(),
		namespace.New(namespaced(reg), c.purger),
		garbage.New(reg),
		definitions.NewFinalizer(),
		eventttl.New(),
		imagegc.New(),
		clusterroleaggregation.New(),
		policystatus.New(reg),
		signing.New(signWithAuthority),
		signing.NewPodRequestCleaner(),
		volumeprotection.NewClaims(),
		volumeprotection.NewVolumes(),
		volumeprotection.NewAttributes(),
		volumesnapshot.New(),
	)
}

// namespaced lists the namespaced resources of r, plus one name that stands for all custom resources.
func namespaced(r *kinds.Registry) []string {
	names := []string{kinds.CustomObjects}
	for _, k := range r.All() {
		if k.Namespaced {
			names = append(names, k.GroupResource().String())
		}
	}
	return names
}

// signWithAuthority signs with the key of the cluster's CA, which it reads from the view.
func signWithAuthority(v fsm.View, template *x509.Certificate, public any) ([]byte, error) {
	cluster, err := clusterkeys.Load(v)
	if err != nil {
		return nil, err
	}
	return cluster.Authority.SignTemplate(template, public)
}
