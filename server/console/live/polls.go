package live

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/diagnosis/summary"
)

const (
	pollInterval   = collector.MeasuringInterval
	serverInterval = 2 * time.Second
	// pollFactor is the delay after a slow poll, as a multiple of its duration.
	pollFactor = 10
)

// repeat polls until ctx ends.
func repeat(ctx context.Context, poll func(context.Context)) {
	for ctx.Err() == nil {
		start := time.Now()
		poll(ctx)
		sleep.For(ctx, max(pollInterval, pollFactor*time.Since(start)))
	}
}

func (r *run) measure(ctx context.Context) {
	var reachable []*corev1.Node
	for o := range r.Store.View().List(nodes, "") {
		if n := o.Value.(*corev1.Node); !fence.Lost(n) {
			reachable = append(reachable, n)
		}
	}
	usage := summary.Usage{}
	for node, s := range r.Measure(ctx, reachable, collector.WithDisks) {
		usage[node] = summary.UsageOf(s)
	}
	r.usage.Store(&usage)
}

// answers has what the servers have answered, and the members as they were before the request.
type answers struct {
	members []Member
	servers []holtapi.ServerStatus
}

func (r *run) askServers(ctx context.Context) {
	members := r.Members() // read first, so that describe notices a change during the request
	servers := r.Servers(ctx)
	r.answers.Store(&answers{members, servers})
}

// describe returns a server for each member. Gossip overrules an answer if it has changed its verdict since the request.
func (a answers) describe(members []Member) []holtapi.ServerStatus {
	all := make([]holtapi.ServerStatus, len(members))
	for i, m := range members {
		all[i] = holtapi.ServerStatus{Name: m.Name, Alive: m.Alive}
		at := slices.IndexFunc(a.servers, func(s holtapi.ServerStatus) bool { return s.Name == m.Name })
		if at >= 0 && slices.ContainsFunc(a.members, func(was Member) bool { return was.Name == m.Name && was.Alive == m.Alive }) {
			all[i] = a.servers[at]
		}
		all[i].Voter = m.Role != summary.Nonvoter
	}
	return all
}

type podPort struct {
	pod  types.UID
	port uint16
}

// buildReport runs holt status, and keeps the ports that have refused its connections.
func (r *run) buildReport(ctx context.Context) {
	members := r.Members()
	refused := map[podPort]bool{}
	cfg := r.Diagnoses
	cfg.Listens = func(ctx context.Context, pod *corev1.Pod, port uint16) (bool, error) {
		// An error means that the answer is unknown, so the port does not count as refusing.
		listens, err := r.Diagnoses.Listens(ctx, pod, port)
		// A pod without a probe is ready before it listens.
		refused[podPort{pod.UID, port}] = err == nil && !listens && podutil.Available(pod, int32(pollInterval.Seconds()), time.Now())
		return listens, err
	}
	// Whatever its checks find wrong, such as an unreachable webhook, is part of the report.
	report := overview.Build(ctx, overview.Input{
		Server:    r.Cluster.Server,
		Leader:    leaderOf(members),
		Servers:   r.answers.get().describe(members),
		View:      r.Store.View(),
		Sites:     r.Sites,
		Diagnoses: cfg,
		Webhooks:  r.Webhooks,
		Now:       time.Now(),
	})
	r.refused.Store(&refused)
	r.report.Store(report)
}

// offline returns a configuration that answers from the last polls.
func (r *run) offline() diagnosis.Config {
	cfg := r.Diagnoses
	cfg.Listens = func(_ context.Context, pod *corev1.Pod, port uint16) (bool, error) {
		return !r.refused.get()[podPort{pod.UID, port}], nil
	}
	cfg.Mounted = func(_ context.Context, asked []*corev1.Node) map[string]map[nodestats.ClaimRef]nodestats.FS {
		all := map[string]map[nodestats.ClaimRef]nodestats.FS{}
		for _, n := range asked {
			all[n.Name] = r.usage.get()[n.Name].Claims
		}
		return all
	}
	return cfg
}
