package status

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/linux/slowness"
	"github.com/holt-project/holt/server/consensus"
)

// listsPerWindow is how often a server lists the machine's connections, which may be many, in one slowness.Window.
const listsPerWindow = 4

// machineSpeed finds out whether this server's machine is slow. The zero value is ready for run.
type machineSpeed struct {
	cpu slowness.CPU

	mu      sync.Mutex
	network string // the last verdict; guarded by mu
}

func (m *machineSpeed) problems(server string, syncs slowness.Summary) (problems []holtapi.OwnProblem) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delays := m.cpu.Delays()
	for _, verdict := range []string{slowness.CPUVerdict(delays), slowness.SyncVerdict(syncs, delays), m.network} {
		if verdict != "" {
			problems = append(problems, holtapi.OwnProblem{Severity: holtapi.SeverityWarning, Reason: verdict, Advisory: true,
				Command: "holt check   # on " + server})
		}
	}
	return problems
}

// run measures until ctx ends.
func (m *machineSpeed) run(ctx context.Context, raft *consensus.Server, log *slog.Logger) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.cpu.Run(ctx) })
	tick := time.NewTicker(slowness.Window / listsPerWindow)
	defer tick.Stop()
	var lists [listsPerWindow]slowness.Connections // a ring
	var warn sync.Once
	for i := 0; ; i = (i + 1) % len(lists) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		names := map[netip.AddrPort]string{}
		for _, member := range raft.Members() {
			// A member whose address is not an IP address and port is not measured.
			if address, err := netip.ParseAddrPort(member.Address); err == nil {
				names[address] = member.Name
			}
		}
		var now slowness.Connections
		if len(names) > 1 {
			var err error
			// After a failure, the verdict is based on the connections listed so far, if any. The next tick tries again.
			if now, err = slowness.List(func(to netip.AddrPort) bool { return names[to] != "" }); err != nil {
				warn.Do(func() { log.Warn("holt status cannot tell whether this server's network is slow", "error", err) })
			}
		}
		m.mu.Lock()
		m.network = networkVerdict(now.Paths(lists[i]), names)
		lists[i] = now
		m.mu.Unlock()
	}
}

func networkVerdict(paths map[netip.AddrPort]slowness.Path, names map[netip.AddrPort]string) string {
	var faults []string
	for to, path := range paths {
		if fault := path.Fault(names[to]); fault != "" {
			faults = append(faults, fault)
		}
	}
	if len(faults) == 0 {
		return ""
	}
	slices.Sort(faults)
	return fmt.Sprintf("slow network: %s; %s", strings.Join(faults, ", "), slowness.NetworkAdvice)
}
