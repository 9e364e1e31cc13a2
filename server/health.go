package server

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/consensus/disk"
	"github.com/holt-project/holt/server/controllers/sleepwake"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/observed"
	"github.com/holt-project/holt/server/diagnosis/status"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/monitoring/denials"
	"github.com/holt-project/holt/server/monitoring/observer"
	"github.com/holt-project/holt/server/sites"
)

// newReports wires the diagnosis, from which holt status, holt why, the console and the alerts get their problems.
func newReports(cfg *Config, m *member, site sites.Sites, reporter *status.Reporter, c *clients, logs diagnosis.Logs,
	chain admission.Chain) status.Overview {
	diagnoses := diagnosis.Config{
		PodRanges:    cfg.clusterCIDRs(),
		NoSites:      site.Off,
		HostClaims:   site.HostClaims(),
		DNS:          cfg.ranges().DNSAddress(),
		Listens:      c.services.Listens,
		Mounted:      c.collector.Volumes,
		Observed:     observed.New(),
		Logs:         logs,
		Kinds:        m.kinds,
		ReserveIsLow: m.reserveIsLow,
		TryPod: func(ctx context.Context, v fsm.View, pod *corev1.Pod) (*corev1.Pod, error) {
			return chain.TryPod(ctx, v, m.kinds, pod)
		},
	}
	return status.Overview{Reporter: reporter, Sites: site.FeedSources(), Diagnoses: diagnoses, Webhooks: c.services, Peers: m.servers()}
}

// reserveIsLow reports whether full disks keep the cluster from creating pods, as far as this server knows.
func (m *member) reserveIsLow() bool { return m.raft.DiskPressure() == disk.ReserveLow }

// newNextPodCheck returns the check that keeps an app awake while holt why warns that its next pod could not start.
func newNextPodCheck(ctx context.Context, cfg diagnosis.Config) sleepwake.NextPodCheck {
	return func(v fsm.View, workload *fsm.Object) bool {
		examiner := diagnosis.Examiner{Config: cfg, View: v, Now: time.Now()}
		return examiner.NextPodCouldStart(ctx, workload)
	}
}

// newObserver returns the service that fills the record of symptoms.
func newObserver(cfg *Config, m *member, site sites.Sites, record *observed.Record, c *clients) service {
	o := observer.Observer{Record: record, Store: m.store, Kinds: m.kinds, Listeners: listenersOf(site), Log: cfg.Log}
	if !cfg.NoControllers { // a restore drill must not contact the nodes in its backup
		o.Collector = c.collector
	}
	return o.Run
}

// newDenials returns the recorder of the requests that the API rejects, and the service that turns them into Events.
func newDenials(cfg *Config, m *member) (*denials.Recorder, service) {
	self := m.ownAPI(cfg)
	recorder := denials.New(self, cfg.Log)
	return recorder, func(ctx context.Context) {
		defer self.Close()
		recorder.Run(ctx)
	}
}

// listenersOf returns the function that translates the sites.
func listenersOf(site sites.Sites) func(fsm.View) []routing.Listener {
	if site.Off {
		return func(fsm.View) []routing.Listener { return nil }
	}
	return site.Gateways.Reader.Listeners
}

func newPreview(site sites.Sites) diagnosis.Preview {
	backends := func(v fsm.View) map[fsm.Key]bool {
		all := map[fsm.Key]bool{}
		for _, host := range summary.Hosts(listenersOf(site)(v)) {
			for _, path := range host.Paths {
				all[path.Service] = true
			}
		}
		return all
	}
	return diagnosis.Preview{HostClaims: site.HostClaims(), SiteBackends: backends}
}
