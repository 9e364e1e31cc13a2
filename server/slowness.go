package server

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/slowness"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/overview"
)

// pathsInterval is the least time between two listings of the machine's connections, which may be many.
const pathsInterval = 5 * time.Second

// machineSpeed finds out whether this server's machine is slow. The zero value is ready once cpu runs.
type machineSpeed struct {
	cpu slowness.CPU

	mu      sync.Mutex
	listed  time.Time // guarded by mu, like network
	network string    // the last verdict
}

func (m *machineSpeed) problems(cfg *Config, raft *consensus.Server, syncs slowness.Summary) (problems []overview.OwnProblem) {
	delays := m.cpu.Delays()
	for _, verdict := range []string{slowness.CPUVerdict(delays), slowness.SyncVerdict(syncs, delays), m.networkVerdict(raft, cfg.Log)} {
		if verdict != "" {
			problems = append(problems, overview.OwnProblem{Severity: overview.Warning, Reason: verdict, Command: "holt check   # on " + cfg.Name})
		}
	}
	return problems
}

func (m *machineSpeed) networkVerdict(raft *consensus.Server, log *slog.Logger) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.listed) < pathsInterval {
		return m.network
	}
	names := map[netip.AddrPort]string{}
	for _, member := range raft.Members() {
		if address, err := netip.ParseAddrPort(member.Address); err == nil {
			names[address] = member.Name
		}
	}
	connections, err := slowness.List(func(to netip.AddrPort) bool { return names[to] != "" })
	if err != nil && m.listed.IsZero() {
		log.Warn("holt status cannot tell whether this server's network is slow", "error", err)
	}
	var faults []string
	for to, path := range connections.Paths(nil) {
		if fault := path.Fault(names[to]); fault != "" {
			faults = append(faults, fault)
		}
	}
	slices.Sort(faults)
	if m.listed, m.network = time.Now(), ""; len(faults) > 0 {
		m.network = fmt.Sprintf("slow network: %s; %s", strings.Join(faults, ", "), slowness.NetworkRemedy)
	}
	return m.network
}
