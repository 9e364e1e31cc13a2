package server

import (
	"context"
	"crypto/x509"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/aggregator"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/apiservice"
	"github.com/holt-project/holt/server/controllers/clusterroleaggregation"
	"github.com/holt-project/holt/server/controllers/cronjob"
	"github.com/holt-project/holt/server/controllers/daemonset"
	"github.com/holt-project/holt/server/controllers/definitions"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/disruption"
	"github.com/holt-project/holt/server/controllers/endpoints"
	"github.com/holt-project/holt/server/controllers/endpointslice"
	"github.com/holt-project/holt/server/controllers/endpointslicemirroring"
	"github.com/holt-project/holt/server/controllers/ephemeral"
	"github.com/holt-project/holt/server/controllers/eventttl"
	"github.com/holt-project/holt/server/controllers/garbage"
	"github.com/holt-project/holt/server/controllers/horizontalpodautoscaler"
	"github.com/holt-project/holt/server/controllers/job"
	"github.com/holt-project/holt/server/controllers/namespace"
	"github.com/holt-project/holt/server/controllers/nodehealth"
	"github.com/holt-project/holt/server/controllers/nodeipam"
	"github.com/holt-project/holt/server/controllers/nodelifecycle"
	"github.com/holt-project/holt/server/controllers/noderole"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/controllers/podgc"
	"github.com/holt-project/holt/server/controllers/policystatus"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/controllers/resourcequota"
	"github.com/holt-project/holt/server/controllers/rootca"
	"github.com/holt-project/holt/server/controllers/serviceaccount"
	"github.com/holt-project/holt/server/controllers/signing"
	"github.com/holt-project/holt/server/controllers/statefulset"
	"github.com/holt-project/holt/server/controllers/tokensecret"
	"github.com/holt-project/holt/server/controllers/ttlafterfinished"
	"github.com/holt-project/holt/server/controllers/volumeprotection"
	"github.com/holt-project/holt/server/controllers/writer"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/membership"
	"github.com/holt-project/holt/server/scheduler"
)

// autoscalers are what the leader gathers the use of resources for.
const autoscalers = "horizontalpodautoscalers.autoscaling"

// bootstrapRetry is the pause before the cluster's first objects are tried again.
const bootstrapRetry = 200 * time.Millisecond

// lead runs the leader's services for one term. It returns once ctx and all services have ended.
func (s *server) lead(ctx context.Context) {
	s.backups.dropStaged(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.raft.Group().RunAutopilot(ctx, autopilotPolicy(s.cfg, s.aliveNode)) })
	s.bootstrap(ctx)
	if s.cfg.NoControllers {
		<-ctx.Done()
		return
	}
	agents, fencing := nodehealth.NewDetector(s.nodes), nodelifecycle.NewAgreement()
	wg.Go(func() { agents.Run(ctx) })
	wg.Go(func() { fencing.Run(ctx, s.nodes.fencingSupport) })
	run := func(chain admission.Chain, loops ...controllers.Controller) {
		w := writer.New(s.kinds, s.store.View, replicated{s.raft}, s.fields, writer.AdmitBy(chain, s.store.View)).WithDynamic(chain.Dynamic)
		for _, c := range loops {
			c.Meter = s.observability.metrics.Loops().Loop(c.Name)
			wg.Go(func() { controllers.Run(ctx, c, s.store, w, s.cfg.Log) })
		}
	}
	// A lost node may be the node of a webhook. So the loops that handle lost nodes pass no webhook and no policy.
	run(s.admission.Builtin(), nodehealth.New(agents, s.cfg.GossipPort, time.Now()), fencing.Controller(),
		nodelifecycle.New(ctx, agents, s.nodes.confirm, s.cfg.UnreachableSeconds))
	run(s.admission, workloadControllers(s.kinds, s.creds.AuthorityPEM)...)
	run(s.admission, s.controllers()...)
	run(s.admission, siteControllers(s)...)
	run(s.admission, serviceControllers(s.cfg)...)
	wg.Go(func() { s.aggregation.purger.Run(ctx) })
	wg.Go(func() { runMigrations(ctx, s) })
	wg.Go(func() { runACME(ctx, s) })
	wg.Go(func() { s.keepEndpoints(ctx) })
	wg.Go(func() { s.usage.Follow(ctx, s.store.View, autoscalers) })
}

// workloadControllers lists the control loops that lead from a manifest to pods. holt plan runs them too, so they must
// depend on nothing but the view and the time.
func workloadControllers(reg *kinds.Registry, authorityPEM []byte) []controllers.Controller {
	return []controllers.Controller{
		definitions.NewNaming(reg),
		serviceaccount.New(),
		rootca.New(authorityPEM),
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
	}
}

// controllers lists the other control loops that pass all of admission.
func (s *server) controllers() []controllers.Controller {
	return []controllers.Controller{
		nodeipam.New(s.cfg.clusterCIDRs()...),
		noderole.New(),
		podgc.New(podgc.Threshold),
		scheduler.NewWithWebhooks(func() bool {
			return s.admission.Dynamic.MayCall(s.kinds.ByStore("pods"), admission.Create, "binding")
		}),
		cronjob.New(),
		ttlafterfinished.New(),
		horizontalpodautoscaler.New(s.kinds, s.usage, s.aggregation.metrics),
		apiservice.NewAvailability(s.aggregation.servers),
		apiservice.NewAuthentication(s.creds.AuthorityPEM, aggregator.AuthorityKey, aggregator.ProxyName),
		endpointslice.New(),
		endpoints.New(),
		endpointslicemirroring.New(),
		namespace.New(namespaced(s.kinds), s.aggregation.purger),
		garbage.New(s.kinds),
		definitions.NewFinalizer(),
		eventttl.New(),
		clusterroleaggregation.New(),
		policystatus.New(s.kinds),
		tokensecret.New(s.tokens, s.creds.AuthorityPEM),
		signing.New(signWithAuthority),
		signing.NewPodRequestCleaner(),
		rootca.NewTrustBundle(s.creds.AuthorityPEM),
		volumeprotection.NewClaims(),
		volumeprotection.NewVolumes(),
		volumeprotection.NewAttributes(),
	}
}

// namespaced are the resources of r that are in namespaces, and the family of custom resources.
func namespaced(r *kinds.Registry) []string {
	names := []string{kinds.CustomObjects}
	for _, k := range r.All() {
		if k.Namespaced {
			names = append(names, k.GroupResource().String())
		}
	}
	return names
}

// signWithAuthority signs with the key of the cluster's authority, which is an object like any other.
func signWithAuthority(v fsm.View, template *x509.Certificate, public any) ([]byte, error) {
	cluster, err := membership.LoadCluster(v)
	if err != nil {
		return nil, err
	}
	return cluster.Authority.SignTemplate(template, public)
}
