package localcluster

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/clusterrecord"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// Roles of a host.
const (
	RoleServer = "server"
	RoleAgent  = "agent"
)

const recordVersion = 1

// record is sandbox.json: everything that the cluster will consist of. It is written once and never changed.
type record struct {
	Version    int          `json:"version"`
	Name       string       `json:"name"`
	Index      int          `json:"index"`
	Subnet     netip.Prefix `json:"subnet"`
	IPFamily   IPFamily     `json:"ipFamily,omitempty"`
	Offline    bool         `json:"offline,omitempty"`
	Gateway    netip.Addr   `json:"gateway"`
	Bridge     string       `json:"bridge"`
	Kubeconfig string       `json:"kubeconfig,omitempty"`
	Env        []string     `json:"env,omitempty"`
	Hosts      []hostRecord `json:"hosts"`
}

type hostRecord struct {
	Name    string     `json:"name"`
	Role    string     `json:"role"`
	Address netip.Addr `json:"address"`
	// NetNS is the name of its network namespace, and Link is the machine's end of its cable.
	NetNS string `json:"netns"`
	Link  string `json:"link"`
	// Command is the command line of the host's process. It is the same for every start.
	Command []string `json:"command"`
}

// plan returns the record of a new cluster with these options.
func plan(o Options, dir string, index int, subnet netip.Prefix) record {
	r := record{
		Version:    recordVersion,
		Name:       o.Name,
		Index:      index,
		Subnet:     subnet,
		IPFamily:   o.IPFamily,
		Offline:    o.Offline,
		Gateway:    subnet.Addr().Next(),
		Bridge:     bridgeName(index),
		Kubeconfig: o.Kubeconfig,
		Env:        o.Env,
	}
	for i := range o.Servers {
		r.Hosts = append(r.Hosts, r.planHost(RoleServer, o.NumberOffset+i+1))
	}
	for i := range o.Agents {
		r.Hosts = append(r.Hosts, r.planHost(RoleAgent, o.NumberOffset+i+1))
	}
	for i := range r.Hosts {
		r.Hosts[i].Command = append([]string{o.Binary}, r.arguments(o, dir, r.Hosts[i])...)
	}
	return r
}

func (r *record) planHost(role string, number int) hostRecord {
	name := role + "-" + strconv.Itoa(number)
	return hostRecord{
		Name:    name,
		Role:    role,
		Address: r.IPFamily.primary(hostAddress(r.Subnet, role, number)),
		NetNS:   netnsPrefix(r.Name) + name,
		Link:    fmt.Sprintf("holt%d%c%d", r.Index, role[0], number),
	}
}

func netnsPrefix(cluster string) string { return "holt-" + cluster + "-" }

// parseNetNS finds out which host of the cluster a network namespace belongs to. Cluster names may contain hyphens too, but
// a host name has exactly one.
func parseNetNS(cluster, netns string) (role string, number int, ok bool) {
	host, ok := strings.CutPrefix(netns, netnsPrefix(cluster))
	if !ok {
		return "", 0, false
	}
	role, digits, _ := strings.Cut(host, "-")
	number, err := strconv.Atoi(digits)
	return role, number, err == nil && (role == RoleServer || role == RoleAgent)
}

// hostAddress gives servers .11 to .99 and agents .101 to .254, so that the host can be recognized from its address. A
// record from recoverRecord has no subnet, so its hosts get the zero address.
func hostAddress(subnet netip.Prefix, role string, number int) netip.Addr {
	if !subnet.IsValid() {
		return netip.Addr{}
	}
	a := subnet.Addr().As4()
	a[3] = byte(10 + number)
	if role == RoleAgent {
		a[3] = byte(100 + number)
	}
	return netip.AddrFrom4(a)
}

func (r *record) arguments(o Options, dir string, h hostRecord) []string {
	host := hostPaths(dir, h.Name)
	if h.Role == RoleAgent {
		args := []string{"agent", "--name", h.Name, "--node-ip", r.IPFamily.flag(h.Address.String(), toIPv6(h.Address).String()),
			"--join", strings.Join(r.serverURLs(), ","), "--token-file", filepath.Join(dir, agentTokenFile)}
		settings := r.agentSettings(o, dir, h)
		for _, flag := range slices.Sorted(maps.Keys(settings)) {
			args = append(args, "--"+flag, settings[flag])
		}
		return withFlags(args, o.AgentFlags)
	}
	args := []string{"server", "--name", h.Name, "--data-dir", host.data, "--bind", h.Address.String()}
	if o.VirtualIP {
		args = append(args, "--virtual-ip", r.IPFamily.primary(hostAddress(r.Subnet, RoleServer, 0)).String())
	}
	if o.LoadBalancers {
		args = append(args, "--load-balancer-range", r.balancerRanges())
	}
	if o.ServerAgents {
		args = append(args, "--agent", "--agent-config", host.agentConfig)
	}
	flags := maps.Clone(o.ServerFlags)
	if h.Name == r.Hosts[0].Name {
		args = append(args, "--cluster-cidr", r.IPFamily.flag("10.42.0.0/16", "fd00:42::/48"),
			"--service-cidr", r.IPFamily.flag("10.43.0.0/16", "fd00:43::/112"))
	} else {
		args = append(args, "--join", r.serverURLs()[0], "--token-file", filepath.Join(dir, serverTokenFile))
		maps.DeleteFunc(flags, func(name, _ string) bool { return strings.HasPrefix(name, "restore") })
	}
	return withFlags(args, flags)
}

func withFlags(args []string, flags map[string]string) []string {
	for _, flag := range slices.Sorted(maps.Keys(flags)) {
		args = append(args, "--"+flag+"="+flags[flag])
	}
	return args
}

// agentSettings returns the flags that keep a host's agent apart from the other agents on the machine.
func (r *record) agentSettings(o Options, dir string, h hostRecord) map[string]string {
	host := hostPaths(dir, h.Name)
	settings := map[string]string{"data-dir": host.data, "run-dir": host.run,
		"cgroup-root": "/" + r.cgroup(h) + "/pods", "resolv-conf": filepath.Join(dir, resolvConfFile)}
	if h.Role == RoleServer {
		settings["data-dir"] = filepath.Join(host.dir, "agent-data")
	}
	if o.Images != "" {
		settings["import-dir"] = o.Images
	}
	return settings
}

// runsAgent reports whether the host has a Node.
func (h hostRecord) runsAgent() bool {
	return h.Role == RoleAgent || slices.Contains(h.Command, "--agent")
}

func (r *record) servers() []netip.Addr {
	var out []netip.Addr
	for _, h := range r.Hosts {
		if h.Role == RoleServer {
			out = append(out, h.Address)
		}
	}
	return out
}

func (r *record) serverURLs() []string {
	var out []string
	for _, a := range r.servers() {
		out = append(out, serverURL(a))
	}
	return out
}

func serverURL(a netip.Addr) string { return "https://" + netip.AddrPortFrom(a, ports.API).String() }

// cgroup is the host's cgroup, relative to the root of every hierarchy.
func (r *record) cgroup(h hostRecord) string { return filepath.Join(cgroupTop, r.Name, h.Name) }

func (r *record) lan(dir string) lan {
	return lan{cluster: r.Name, dir: dir, bridge: r.Bridge, subnet: r.Subnet, gateway: r.Gateway, ipv6: r.IPFamily.hasIPv6(), offline: r.Offline}
}

// Files of a cluster's directory.
const (
	recordFile      = "sandbox.json"
	serverTokenFile = "server-token"
	agentTokenFile  = "agent-token"
	kubeconfigFile  = "kubeconfig"
	resolvConfFile  = "resolv.conf"
	hostsDir        = "hosts"
)

type paths struct{ dir, data, log, run, logFile, cutMark, agentConfig, upgradeKeys, clusterRecord string }

func hostPaths(dir, host string) paths {
	base := filepath.Join(dir, hostsDir, host)
	return paths{
		dir:           base,
		data:          filepath.Join(base, "data"),
		log:           filepath.Join(base, "log"),
		run:           filepath.Join(base, "run"),
		logFile:       filepath.Join(base, "log", "holt.log"),
		agentConfig:   filepath.Join(base, "agent.json"),
		upgradeKeys:   filepath.Join(base, "upgrade.pub"),
		cutMark:       filepath.Join(base, "cut"),
		clusterRecord: filepath.Join(base, clusterrecord.Name),
	}
}

func (r *record) write(dir string) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return datadir.WriteFile(filepath.Join(dir, recordFile), append(data, '\n'))
}

// readRecord returns an error that wraps os.ErrNotExist if the cluster's Up was killed before it created anything.
func readRecord(dir string) (*record, error) {
	file := filepath.Join(dir, recordFile)
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("reading the local cluster's record: %w", err)
	}
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", file, err)
	}
	if r.Version != recordVersion || r.Name != filepath.Base(dir) || len(r.Hosts) == 0 {
		return nil, fmt.Errorf("%s is not in a format that this version of holt understands", file)
	}
	return &r, nil
}

// weight returns a host's CPU weight. On a busy machine, a server gets as much CPU time as all the agents that it serves.
func (r *record) weight(h hostRecord) int {
	if h.Role != RoleServer {
		return 1
	}
	servers := len(r.servers())
	return max(1, (len(r.Hosts)-servers)/servers)
}
