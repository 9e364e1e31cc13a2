package debug

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/google/nftables"

	"github.com/holt-project/holt/cli/check"
	"github.com/holt-project/holt/cli/machine"
)

// allowedSettings appear with their values. For other settings, the bundle shows only whether they are empty.
const allowedSettings = `name bind node-ip port gossip-port log-level agent sites virtual-ip floating-ip tls-san data-dir run-dir cgroup-root
	cluster-cidr service-cidr load-balancer-range heartbeat-timeout election-timeout dead-server-after min-voters unreachable-seconds
	snapshot-interval snapshot-keep snapshot-dir overlay wireguard wireguard-endpoint
	node-external-ip external-api pod-encryption outside mtu resolv-conf pod-max-pids system-reserved
	image-gc-high-threshold image-gc-low-threshold minimum-image-ttl-duration eviction-hard eviction-soft eviction-soft-grace-period
	eviction-minimum-reclaim eviction-pressure-transition-period eviction-max-pod-grace-period shutdown-grace-period
	shutdown-grace-period-critical-pods`

// systemFiles are copied whole. The kernel's command line is not among them, because it can have passwords.
const systemFiles = `/etc/os-release /proc/sys/kernel/osrelease /proc/uptime /proc/loadavg /proc/meminfo /proc/pressure/cpu
	/proc/pressure/memory /proc/pressure/io /proc/sys/fs/file-nr /proc/net/dev /proc/net/sockstat /proc/net/snmp
	/proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding /proc/sys/net/netfilter/nf_conntrack_count
	/proc/sys/net/netfilter/nf_conntrack_max`

// addMachine adds the files about this machine. b.add lists each failure in missing.txt, and the other files are still
// added. The writes to w are not checked, because b.add notices when one fails.
func addMachine(ctx context.Context, b *bundle, o Options) {
	b.add(ctx, "check.txt", func(_ context.Context, w io.Writer) error {
		// It reports problems as findings.
		report := check.Run(o.Machine, nil)
		for i, f := range report.Findings {
			if f.Topic == check.TopicConfiguration {
				report.Findings[i].Message = b.filter.text(f.Message)
			}
		}
		report.Print(w)
		return nil
	})
	b.add(ctx, "system.txt", func(_ context.Context, w io.Writer) error {
		fmt.Fprintf(w, "holt %s, %s, %s, %d CPUs\n", o.Version, runtime.Version(), runtime.GOARCH, runtime.NumCPU())
		for file := range strings.FieldsSeq(systemFiles) {
			// A file that is missing or unreadable is silently left out.
			if data, err := os.ReadFile(file); err == nil {
				fmt.Fprintf(w, "\n# %s\n%s", file, data)
			}
		}
		return nil
	})
	for _, r := range o.Machine.Roles() {
		b.add(ctx, "configuration/"+r.Name+".json", func(_ context.Context, w io.Writer) error { return writeJSON(w, settings(b.filter, r.Settings)) })
	}
	b.add(ctx, "network.txt", writeNetwork)
	if o.Machine.Agent.Present {
		b.add(ctx, "local-pods.txt", func(_ context.Context, w io.Writer) error {
			// Glob fails only on a malformed pattern. An unreadable directory yields no pods.
			dirs, err := filepath.Glob(o.Machine.Agent.Path("logs/*_*_*"))
			for _, dir := range dirs {
				fmt.Fprintln(w, b.filter.value(filepath.Base(dir)))
			}
			return err
		})
	}
}

func settings(f *filter, all map[string]string) map[string]string {
	shown := map[string]string{}
	allowed := strings.Fields(allowedSettings)
	for key, value := range all {
		switch {
		case value == "" || slices.Contains(allowed, key):
			shown[key] = f.value(value)
		case key == "join" && !strings.Contains(value, "@"):
			var hosts []string
			for server := range strings.SplitSeq(value, ",") {
				// A malformed address is left out, because it could contain a secret.
				if u, err := url.Parse("https://" + strings.TrimPrefix(server, "https://")); err == nil {
					hosts = append(hosts, f.value(u.Host))
				}
			}
			shown[key] = strings.Join(hosts, ",")
		default:
			shown[key] = omitted
		}
	}
	return shown
}

// writeNetwork leaves out aliases of links and the rules of firewalls, which can have free text.
func writeNetwork(_ context.Context, w io.Writer) error {
	// Print whatever can be read, and return the errors at the end. bundle.add notices a failed write to w.
	n, err := machine.ReadNetwork()
	names := map[int]string{}
	for _, l := range n.Links {
		a := l.Attrs()
		names[a.Index] = a.Name
		fmt.Fprintf(w, "link %s type %s mtu %d state %s\n", a.Name, l.Type(), a.MTU, a.OperState)
	}
	for _, a := range n.Addresses {
		fmt.Fprintf(w, "address %s dev %s\n", a.IPNet, names[a.LinkIndex])
	}
	for _, r := range n.Rules {
		fmt.Fprintf(w, "%s mark %#x iif %q goto %d protocol %d\n", r, r.Mark, r.IifName, r.Goto, r.Protocol)
	}
	chains, chainErr := new(nftables.Conn).ListChains()
	for _, c := range chains {
		if c.Hooknum != nil && c.Policy != nil {
			fmt.Fprintf(w, "chain %s %s family %d type %s hook %d drops %t\n", c.Table.Name, c.Name, c.Table.Family, c.Type, *c.Hooknum,
				*c.Policy == nftables.ChainPolicyDrop)
		}
	}
	for _, r := range n.Routes {
		fmt.Fprintf(w, "route %s via %s dev %s table %d type %d protocol %d\n", r.Dst, r.Gw, names[r.LinkIndex], r.Table, r.Type, r.Protocol)
	}
	return errors.Join(err, chainErr)
}
