package live

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/diagnosis/summary"
)

// machines computes the machines, under the keys of their nodes, and the state of the cluster, under the key everything.
type machines struct {
	*run
	members []Member
	servers []holtapi.ServerStatus // in the order of members
	// lostAt is zero for a server that was lost before the hub began.
	lostAt map[string]time.Time
}

func (r *run) machineSource() *source {
	m := &machines{run: r}
	measured := r.usage.changes()
	asked := r.answers.changes()
	reported := r.report.changes()
	return &source{resources: []string{nodes, pods}, compute: m.compute, mark: func(p *pass) {
		if measured() || p.complete {
			p.markAll(p.View.List(nodes, ""))
		}
		members := r.Members()
		// Call both on every pass, because each call consumes the change that it reports.
		newAnswers := asked()
		newReport := reported()
		if p.complete || newAnswers || newReport || !slices.Equal(members, m.members) {
			m.setMembers(p, members)
		}
		for _, e := range p.events {
			if pod, ok := e.Object.Value.(*corev1.Pod); !ok {
				p.dirty[e.Object.Key] = true
			} else if e.Type != fsm.Modified || changesLoad(e.Prev.Value.(*corev1.Pod), pod) {
				p.markLater(fsm.Key{Resource: nodes, Name: pod.Spec.NodeName})
			}
		}
	}}
}

// changesLoad reports whether a pod update changes the load of a node. It ignores a resize, which shows up with the next
// measurement.
func changesLoad(before, after *corev1.Pod) bool {
	return before.Spec.NodeName != after.Spec.NodeName || podrules.HasEnded(before) != podrules.HasEnded(after)
}

func (m *machines) setMembers(p *pass, members []Member) {
	p.dirty[everything] = true
	for _, member := range slices.Concat(m.members, members) {
		p.dirty[fsm.Key{Resource: nodes, Name: member.Name}] = true
	}
	lostAt := map[string]time.Time{}
	for _, s := range m.servers {
		lostAt[s.Name] = m.lostAt[s.Name]
		if s.Alive {
			lostAt[s.Name] = p.Now.UTC()
		}
	}
	m.members = members
	m.servers = m.answers.get().describe(members)
	m.lostAt = lostAt
}

func (m *machines) compute(p *pass, key fsm.Key) (again time.Time) {
	if key == everything {
		m.cluster(p)
		return again
	}
	var node *summary.Machine
	if o, exists := p.View.Get(key); exists {
		node = new(summary.MachineOf(p.View, o.Value.(*corev1.Node), m.usage.get(), m.UnreachableSeconds, p.Now))
		nodeProblems(p, o)
		if !node.EvictAt.IsZero() {
			again = p.recheck
		}
	}
	i := slices.IndexFunc(m.members, func(member Member) bool { return member.Name == key.Name })
	add(p, itemID{ofMachines, key.Name}, "", false, byTier(key, func(may rights.May) *summary.Machine {
		if i >= 0 && may("list", everything) {
			return m.withServer(ptr.Deref(node, summary.Machine{State: summary.Ready}), m.members[i], m.servers[i])
		}
		return node
	}))
	return again
}

// nodeProblems adds one problem for each finding about the node.
func nodeProblems(p *pass, node *fsm.Object) {
	found := p.examine(node)
	for i := 0; ; i++ {
		problem := byTier(node.Key, func(may rights.May) *summary.Problem {
			if d := found.pick(may); d != nil && i < len(d.Findings) {
				return summary.ProblemOf(d, d.Findings[i], "")
			}
			return nil
		})
		if !p.addProblem(fmt.Sprint("#", i), problem) {
			return
		}
	}
}

func (m *machines) withServer(out summary.Machine, member Member, s holtapi.ServerStatus) *summary.Machine {
	out.Server = member.Role
	out.Address = cmp.Or(out.Address, member.Address)
	out.Version = cmp.Or(s.Version, out.Version)
	if !out.Node && s.Alive {
		out.CPU = summary.Amount{Used: s.Usage.UsedCores, Limit: s.Usage.Cores}
		out.Memory = summary.Amount{Used: float64(s.Usage.UsedMemoryBytes), Limit: float64(s.Usage.MemoryBytes)}
		out.Disk = summary.Amount{Used: float64(s.Usage.UsedDiskBytes), Limit: float64(s.Usage.DiskBytes)}
	}
	if !s.Alive && out.State != summary.Lost {
		// Without a leader the Node stays ready, so gossip decides whether the whole machine is gone.
		out.State = summary.Lost
		out.Since = m.lostAt[s.Name]
		if member.AgentAlive {
			out.State = summary.NotReady
		}
	}
	out.Level = out.State.Level()
	return &out
}

func (m *machines) cluster(p *pass) {
	in := overview.Input{Server: m.Cluster.Server, Leader: leaderOf(m.members), Servers: m.servers, Now: p.Now}
	cluster := m.Cluster
	cluster.HasLeader = in.Leader != ""
	add(p, itemID{section: ofCluster}, "", false, only(fsm.Key{}, &cluster))
	problems := overview.ServerProblems(in)
	if last := m.report.Load(); last != nil {
		problems = append(problems, last.Remaining()...)
		report := last.Overview
		report.Leader = in.Leader
		report.Servers = in.Servers
		report.Problems = []holtapi.Problem{}
		add(p, itemID{section: ofReport}, "", false, only(everything, &report))
	}
	counts := map[[2]string]int{}
	for _, problem := range problems {
		needs := everything
		object := [2]string{problem.Namespace, problem.Object}
		word, _, _ := strings.Cut(problem.Object, "/")
		if kind, ok := holtapi.DiagnosedKindNamed(word); ok && problem.Namespace != "" { // an overdue deletion
			needs = fsm.Key{Resource: kind.Resource, Namespace: problem.Namespace}
		}
		counts[object]++
		p.addProblem(fmt.Sprint("#report", counts[object]), only(needs, summary.Reported(problem)))
	}
}

func leaderOf(members []Member) string {
	if i := slices.IndexFunc(members, func(m Member) bool { return m.Role == summary.Leader }); i >= 0 {
		return members[i].Name
	}
	return ""
}
