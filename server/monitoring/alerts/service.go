package alerts

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/monitoring/alerts/notify"
	"github.com/holt-project/holt/server/monitoring/alerts/triage"
	"github.com/holt-project/holt/server/objects/protected"
)

const (
	// The pause between two checks is restFactor times as long as the last check took, within these bounds.
	minInterval = 10 * time.Second
	maxInterval = 2 * time.Minute
	restFactor  = 3
	// clusterTimeout bounds each request to Raft or to another server.
	clusterTimeout = 5 * time.Second
	// testCommand begins the command of each problem that describes a failing receiver.
	testCommand = "holt alerts test "
)

// Writer writes Secrets with a server's rights, through whichever server leads.
type Writer interface {
	Create(context.Context, schema.GroupVersionResource, client.Object) error
	Update(ctx context.Context, r schema.GroupVersionResource, obj client.Object, subresource string) error
	Delete(ctx context.Context, r schema.GroupVersionResource, namespace, name string, opts metav1.DeleteOptions) error
}

// Report lists all problems of the cluster.
type Report func(ctx context.Context, withLogs bool) *holtapi.Overview

// Config describes the server that a Service runs on.
type Config struct {
	Name, ClusterID, Version string
	// Off keeps the server from sending anything, even a test message.
	Off bool
	// OutageFile is where the server notes that it has reported a lost quorum.
	OutageFile string
	Speedup    triage.Speedup

	Store  *fsm.Store
	Raft   *consensus.Server
	Writer Writer
	// Peers reaches the other servers.
	Peers http.RoundTripper
	Log   *slog.Logger
}

// Service sends the alerts of one server.
type Service struct {
	cfg      Config
	sender   *notify.Sender
	attempts *prometheus.CounterVec
	// background runs the deliveries.
	background sync.WaitGroup
	// changing is held while a command changes the settings, and savingOutage while OutageFile is written.
	changing, savingOutage sync.Mutex

	mu sync.Mutex
	// couriers deliver the leader's messages, and outageCouriers those about a lost quorum. The keys are the receivers' IDs.
	couriers, outageCouriers map[string]*courier
	// claimsOutage is set while this server is the one that reports the present lack of a leader.
	claimsOutage bool
	// reportedByOthers has the ledgers of the other servers for the present outage, by the receivers' IDs.
	reportedByOthers map[string]triage.Ledger
	// failures has the receivers whose latest attempt failed, by their IDs, and the heartbeat by its name.
	failures map[string]failure
	// reached has the receivers that have accepted a message since this server became the leader, with the keys of failures.
	reached   map[string]bool
	quorumRun quorumRun
}

// failure is a run of failed attempts.
type failure struct {
	since  time.Time
	reason string
}

// New returns a Service.
func New(cfg Config) *Service {
	attempts := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "holt_alert_notifications_total",
		Help: "Attempts of this server to send an alert or a heartbeat, by the kind of receiver and the result."}, []string{"kind", "result"})
	return &Service{cfg: cfg, sender: notify.NewSender("holt/" + cfg.Version), attempts: attempts,
		couriers: map[string]*courier{}, outageCouriers: map[string]*courier{}, failures: map[string]failure{},
		reportedByOthers: map[string]triage.Ledger{}, reached: map[string]bool{}}
}

// Metrics returns the service's metrics.
func (s *Service) Metrics() prometheus.Collector { return s.attempts }

// Run sends alerts and heartbeats until ctx is canceled. It must run even while the server has no leader.
func (s *Service) Run(ctx context.Context, report Report) {
	if s.cfg.Off {
		return
	}
	defer s.background.Wait()
	s.loadOutage()
	s.background.Go(func() { s.runHeartbeat(ctx) })
	for {
		current, ok := s.awaitSettings(ctx, func(current *settings) bool { return len(current.Receivers) > 0 })
		if !ok {
			return
		}
		began := time.Now()
		s.checkQuorum(ctx, current)
		s.checkProblems(ctx, report)
		pause := min(max(restFactor*time.Since(began), s.cfg.Speedup.Of(minInterval)), maxInterval)
		if !sleep.For(ctx, pause) {
			return
		}
	}
}

// awaitSettings returns this server's copy of the settings as soon as it is of use. ok is false if ctx ends first.
func (s *Service) awaitSettings(ctx context.Context, isOfUse func(*settings) bool) (current *settings, ok bool) {
	for {
		v := s.cfg.Store.View()
		current, _ = readSettings(v) // Problems reports damaged settings
		if isOfUse(current) {
			return current, true
		}
		if s.cfg.Store.WaitChange(ctx, v.Revision(), secrets.Resource) != nil {
			return nil, false
		}
	}
}

func (s *Service) leads() bool {
	_, _, self := s.cfg.Raft.Leader()
	return self
}

// hasQuorum reports whether a leader has just been confirmed by a quorum, and this server's state is up to date.
func (s *Service) hasQuorum(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	return s.cfg.Raft.Linearize(ctx) == nil
}

// checkProblems is the leader's part of a check.
func (s *Service) checkProblems(ctx context.Context, makeReport Report) {
	if !s.leads() || !s.hasQuorum(ctx) {
		s.standBy(ctx)
		return
	}
	before := s.cfg.Store.View()
	report := makeReport(ctx, s.needsLogs())
	// A report is incomplete if its context or the leadership has ended in the meantime.
	if ctx.Err() != nil || report.Leader != s.cfg.Name || !s.leads() {
		s.standBy(ctx)
		return
	}
	observation := observationOf(report)
	observation.Problems = append(observation.Problems, deletedClaims(before, observation.Time)...)

	s.mu.Lock()
	defer s.mu.Unlock()
	// The view must be taken under the lock. An earlier one could lack a ledger that a courier has saved since.
	v := s.cfg.Store.View()
	current, _ := readSettings(v)
	maps.DeleteFunc(s.couriers, func(id string, _ *courier) bool { return !current.has(id) })
	filter := newSecretFilter(before, v)
	for _, r := range current.Receivers {
		c := s.couriers[r.ID]
		if c == nil {
			c = &courier{receiver: r, watch: triage.NewWatch(nil, s.cfg.Speedup), save: s.saveLedger}
			s.couriers[r.ID] = c
		}
		if _, revision := readSecret(v, protected.AlertLedgerPrefix+r.ID); !c.busy && revision != c.revision {
			c.watch.Ledger, c.revision = readLedger(v, r.ID)
			c.unsaved = false
		}
		c.watch.Observe(s.observationFor(r, current, observation))
		s.dispatch(ctx, c, current, filter)
	}
}

func observationOf(report *holtapi.Overview) triage.Observation {
	// The report lists a failing receiver under the leader's name, so its ID would change with the leader. See observationFor.
	isAboutReceiver := func(p holtapi.Problem) bool { return strings.HasPrefix(p.Command, testCommand) }
	o := triage.Observation{Time: time.Now(), Problems: slices.DeleteFunc(report.Problems, isAboutReceiver), Unchecked: map[string]bool{}}
	for _, server := range report.Servers {
		if !server.Alive || server.Version == "" { // it has not said whether its backups work, for example
			o.Unchecked["server/"+server.Name] = true
		}
	}
	return o
}

// observationFor adds what is specific to one receiver: its coverage, and the failures of the other receivers and the heartbeat.
// Its own failure is left out, because it would only hear of that once it worked again. The caller holds s.mu.
func (s *Service) observationFor(r receiver, current *settings, common triage.Observation) triage.Observation {
	o := triage.Observation{Time: common.Time, Problems: slices.Clip(common.Problems), Unchecked: map[string]bool{},
		Covers: current.coverage(r, common.Time)}
	maps.Copy(o.Unchecked, common.Unchecked)
	add := func(id, name, what string) {
		object := "receiver/" + name
		f, isFailing := s.failures[id]
		if !isFailing {
			o.Unchecked[object] = !s.reached[id] // a new leader must not resolve a failure before it has tried for itself
			return
		}
		o.Problems = append(o.Problems, holtapi.Problem{ID: "/" + object + "#delivery", Object: object, Level: holtapi.LevelAtRisk,
			Reason: "cannot send " + what + ": " + f.reason, Since: f.since, Command: testCommand + name,
			Next: "fix the receiver or replace its URL, and then test it"})
	}
	for _, other := range current.Receivers {
		if other.ID != r.ID {
			add(other.ID, other.Name, "alerts")
		}
	}
	if current.Heartbeat != "" {
		add(holtapi.HeartbeatName, holtapi.HeartbeatName, "the heartbeat")
	}
	return o
}

// needsLogs reports whether log lines could go into one of the next messages. Otherwise the agents are not asked for them.
func (s *Service) needsLogs() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.couriers {
		if c.receiver.Details && c.watch.ExpectsNews() {
			return true
		}
	}
	return false
}

// standBy is the part of a server that does not lead. A former leader still hands in what it has sent.
func (s *Service) standBy(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, c := range s.couriers {
		c.watch.Interrupt()
		switch {
		case c.busy:
		case c.unsaved:
			s.startDelivery(ctx, c, holtapi.AlertMessage{})
		case !s.leads():
			delete(s.couriers, id)
		}
	}
	if !s.leads() {
		clear(s.reached)
	}
	maps.DeleteFunc(s.failures, func(id string, _ failure) bool { return !s.leads() && s.outageCouriers[id] == nil })
}

// saveLedger stores a leader's ledger, unless another leader has stored one in the meantime.
func (s *Service) saveLedger(ctx context.Context, c *courier) error {
	if current, _ := readSettings(s.cfg.Store.View()); !current.has(c.receiver.ID) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	revision, err := s.writeSecret(ctx, protected.AlertLedgerPrefix+c.receiver.ID, c.revision, c.watch.Ledger)
	if lostRace(err) {
		return nil
	}
	if err == nil {
		c.revision = revision
	}
	return err
}

func (s *Service) clusterName(current *settings) string {
	return cmp.Or(current.Cluster, fmt.Sprintf("holt-%.6s", s.cfg.ClusterID))
}

// Problems returns the receivers that this server cannot reach, for holt status. It does not block.
func (s *Service) Problems() []holtapi.OwnProblem {
	current, err := readSettings(s.cfg.Store.View())
	if err != nil && s.leads() {
		return []holtapi.OwnProblem{{Severity: holtapi.SeverityWarning, Reason: err.Error(),
			Command: "kubectl delete secret -n " + protected.Namespace + " " + protected.AlertSettings}}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var problems []holtapi.OwnProblem
	add := func(id, name, what string) {
		if f, isFailing := s.failures[id]; isFailing {
			problems = append(problems, holtapi.OwnProblem{Severity: holtapi.SeverityWarning, Command: testCommand + name,
				Reason: fmt.Sprintf("cannot send %s since %s: %s", what, f.since.UTC().Format(time.RFC3339), f.reason)})
		}
	}
	for _, r := range current.Receivers {
		add(r.ID, r.Name, "alerts to the receiver "+r.Name)
	}
	if current.Heartbeat != "" && s.leads() {
		add(holtapi.HeartbeatName, holtapi.HeartbeatName, "the heartbeat")
	}
	return problems
}
