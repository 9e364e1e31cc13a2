package server

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth/tokens"
	"github.com/holt-project/holt/server/backup/namespacetrash"
	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/acme"
	"github.com/holt-project/holt/server/controllers/agreedfeatures"
	"github.com/holt-project/holt/server/controllers/configkeeper"
	"github.com/holt-project/holt/server/controllers/externalhosts"
	"github.com/holt-project/holt/server/controllers/nodehealth"
	"github.com/holt-project/holt/server/controllers/sleepwake"
	"github.com/holt-project/holt/server/controllers/storagemigration"
	"github.com/holt-project/holt/server/controllers/upgradedefaults"
	"github.com/holt-project/holt/server/controllers/writer"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/monitoring/metrics"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/managedfields"
	"github.com/holt-project/holt/server/sites"
	"github.com/holt-project/holt/server/transport/peers"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// autoscalers is the resource of HorizontalPodAutoscalers. While any exist, the leader gathers the resource usage of pods.
const autoscalers = "horizontalpodautoscalers.autoscaling"

// leaderServices returns the function that runs the leader's services for one term. That function returns once its ctx is
// canceled and all services have stopped.
func leaderServices(cfg *Config, m *member, boot *bootstrap.Bootstrapper, c *clients, site sites.Sites, issuer *tokens.Authority,
	chain admission.Chain, fields *managedfields.Tracker, meters *metrics.Set, volumeBackups *volumes.Service,
	trash *namespacetrash.Trash, waker *sleepwake.Waker, diagnoses diagnosis.Config) func(context.Context) {
	newWriter := func(steps admission.Chain) *writer.Writer { return m.newWriter(steps, fields) }
	return func(ctx context.Context) {
		m.backups.DropStaged(ctx)
		var wg sync.WaitGroup
		defer wg.Wait()
		run := func(w controllers.Writer, list ...controllers.Controller) {
			for _, loop := range list {
				loop.Meter = meters.Loops().Loop(loop.Name)
				wg.Go(func() { controllers.Run(ctx, loop, m.store, w, cfg.Log) })
			}
		}
		autopilot := consensus.Policy{DeadAfter: cfg.DeadServerAfter, MinVoters: cfg.MinVoters, Alive: peers.ServerAlive(m.gossip)}
		wg.Go(func() { m.raft.Group().RunAutopilot(ctx, autopilot) })
		boot.Run(ctx)
		if cfg.NoControllers {
			<-ctx.Done()
			return
		}
		keepTrash := trash.Lead() // before the namespace controller can delete anything
		wg.Go(func() { keepTrash(ctx) })
		detector := nodehealth.NewDetector(c.agentPool)
		defaultsSupport := controllers.NewAgreement()
		standInSupport := controllers.NewAgreement()
		composeSupport := controllers.NewAgreement()
		verdictSupport := controllers.NewAgreement()
		pointSupport := controllers.NewAgreement()
		agreements := map[consensus.Feature]*controllers.Agreement{
			consensus.SafeDefaults: defaultsSupport, consensus.StandIns: standInSupport, consensus.ComposeRules: composeSupport,
			consensus.Verdicts: verdictSupport, consensus.RecoveryPoints: pointSupport,
		}
		wg.Go(func() { detector.Run(ctx) })
		wg.Go(func() { followSupport(ctx, m.raft, agreements) })
		run(newWriter(chain.Builtin()), nodeControllers(ctx, cfg, detector, c.agentPool)...)
		run(newWriter(chain.Builtin()), upgradedefaults.New(defaultsSupport), agreedfeatures.New(features.StandIns, standInSupport),
			agreedfeatures.New(features.ComposeRules, composeSupport), agreedfeatures.New(features.Verdicts, verdictSupport),
			agreedfeatures.New(features.RecoveryPoints, pointSupport))
		// A policy could reject a copy, because that has none of the labels of its original.
		run(newWriter(chain.Builtin()), configkeeper.New())
		run(newWriter(chain), workloadControllers(m.kinds)...)
		run(waker.Writer, sleepwake.New(ctx, waker, c.collector.Activity, newNextPodCheck(ctx, diagnoses)))
		run(newWriter(chain), otherControllers(ctx, cfg, m.kinds, issuer, chain.Dynamic, c, meters.Scheduler())...)
		run(newWriter(chain.Builtin()), externalhosts.New(externalhosts.Config{SitesOff: site.Off,
			Servers: func() []netip.Addr { return serverAddresses(m.raft.Members(), cfg.sharedIP()) }}))
		run(newWriter(chain), siteControllers(site)...)
		run(newWriter(chain), serviceControllers(cfg, site)...)
		wg.Go(func() { m.floatingIP.Lead(ctx, newWriter(chain.Builtin())) })
		wg.Go(func() { boot.AddStorageClasses(ctx) })
		wg.Go(func() { c.purger.Run(ctx) })
		wg.Go(func() { m.imageUploader.Run(ctx) })
		// A webhook may itself be waiting for its volume, so these writes do not pass webhooks.
		wg.Go(func() { volumeBackups.Lead(ctx, newWriter(chain.Builtin())) })
		run(storagemigration.Writer{Kinds: m.kinds, Next: newWriter(chain.Builtin())}, storagemigration.New(m.kinds))
		wg.Go(func() {
			acme.Run(ctx, acme.Config{Store: m.store, Writer: newWriter(chain), Sources: site.CertificateSources(),
				Serving: sitefeed.Serving, Confirm: c.agents.AwaitSites, UserAgent: "holt/" + cfg.Version, Log: cfg.Log})
		})
		wg.Go(func() { boot.KeepEndpoints(ctx, cfg.Name, m.gossip) })
		wg.Go(func() { c.usage.Follow(ctx, m.store.View, autoscalers) })
	}
}

// newWriter returns a writer for controllers whose changes must pass the steps.
func (m *member) newWriter(steps admission.Chain, fields *managedfields.Tracker) *writer.Writer {
	admit := writer.AdmitBy(steps, m.store.View)
	return writer.New(m.kinds, m.store.View, m.log(), fields, admit).WithDynamic(steps.Dynamic).WithLimits(steps.Limits)
}

// serverAddresses returns the addresses at which servers listen. It skips a member whose host is not an IP address.
func serverAddresses(members []consensus.Member, virtualIP netip.Addr) (addrs []netip.Addr) {
	if virtualIP.IsValid() {
		addrs = append(addrs, virtualIP)
	}
	for _, m := range members {
		if addr, err := netip.ParseAddr(peers.Host(m.Address)); err == nil {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// supportInterval is how often the leader asks the servers for their features. A rollback restarts the leader last, so the
// leader notices the first older server.
const supportInterval = time.Second

// followSupport keeps the agreements on features up to date until ctx is canceled.
func followSupport(ctx context.Context, raft *consensus.Server, agreements map[consensus.Feature]*controllers.Agreement) {
	for ctx.Err() == nil {
		members := raft.Group().Observe(ctx)
		for feature, agreement := range agreements {
			agreement.Set(supportOf(members, feature))
		}
		sleep.UntilBeat(ctx, supportInterval)
	}
}

func supportOf(members []consensus.Observed, feature consensus.Feature) controllers.Support {
	support := controllers.AllKnow
	for _, m := range members {
		if m.Health == nil {
			support = controllers.Undecided
		} else if !m.Health.Knows(feature) {
			return controllers.OlderServer
		}
	}
	return support
}
