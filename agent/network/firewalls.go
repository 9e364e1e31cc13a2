package network

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/firewall"
)

// firewalls keeps the machine's other firewalls open for the pods' packets of one family. Only Run calls check.
type firewalls struct {
	traffic firewall.Traffic
	warn    func(reason, message string)
	log     *slog.Logger

	// The last check's results, so that each is reported once.
	blocked []firewall.Block
	failure string
}

func newFirewalls(s stack, warn func(reason, message string), log *slog.Logger) *firewalls {
	return &firewalls{warn: warn, log: log, traffic: firewall.Traffic{
		Name: nameFor("pods", s.nodeIP), Interface: linkPrefix + "*", Local: s.services, Mark: LocalMark,
	}}
}

// check opens the other firewalls for pod traffic where it can, and warns where it cannot. It must run in the node's
// namespace.
func (f *firewalls) check(pods dualstack.Prefixes) {
	pods = pods.AllFor(f.traffic.Local.Addr())
	f.traffic.Sources = pods[0]
	f.traffic.FurtherSources = pods[1:]
	report, err := firewall.Allow(f.traffic)
	// An error is logged unless the last check had the same one. Whatever the report contains is still used.
	if err != nil && err.Error() != f.failure {
		f.log.Warn("cannot check the machine's firewall or open it for pods", "error", err)
	}
	if len(report.Opened) > 0 {
		f.log.Info("this machine's firewall drops traffic by default; Holt added rules to allow pod traffic, but did not open the node's ports (see docs/operate/ports.md)",
			"chains", strings.Join(report.Opened, ", "))
	}
	for _, b := range report.Blocked {
		if !slices.Contains(f.blocked, b) {
			f.log.Warn("a firewall seems to be dropping pod traffic; run this command to allow it", "chain", b.Chain, "command", b.Command)
			f.warn("FirewallBlocksPods", fmt.Sprintf("The chain %q seems to be dropping pod traffic. To allow it, run: %s", b.Chain, b.Command))
		}
	}
	f.blocked = report.Blocked
	f.failure = fmt.Sprint(err)
}
