package sshinstall

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/clusterrecord"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
)

const statusTimeout = 15 * time.Second

// LocalHost returns this machine. defaultAddress is the address of its default route, if it has one.
func LocalHost(version string, parse machine.Parser, defaultAddress netip.Addr) Host {
	return Host{
		Version: version,
		Describe: func(ctx context.Context) (Facts, error) {
			m, err := machine.Find(parse, machine.Directories{})
			if err != nil {
				return Facts{}, err
			}
			return describe(ctx, m, defaultAddress)
		},
		Status: func(ctx context.Context) (Status, error) {
			m, err := machine.Find(parse, machine.Directories{})
			if err != nil {
				return Status{}, err
			}
			return status(ctx, m)
		},
		Run:    runHolt,
		Listen: net.Listen,
		Dial:   new(net.Dialer).DialContext,
	}
}

func describe(ctx context.Context, m machine.Machine, defaultAddress netip.Addr) (Facts, error) {
	network, err := machine.ReadNetwork()
	if err != nil {
		return Facts{}, err
	}
	hostname, err := os.Hostname()
	if err != nil {
		return Facts{}, err
	}
	facts := Facts{Name: strings.ToLower(hostname), Addresses: addresses(network, defaultAddress), Obstacle: systemdObstacle()}
	record, err := clusterrecord.Read(filepath.Join(machine.ConfigDir, clusterrecord.Name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Facts{}, err
	}

	role := m.Server
	if !role.Present {
		role = m.Agent
	}
	if !role.Present && record.Cluster == "" {
		return facts, nil
	}
	if !machine.Exists(filepath.Join(machine.ConfigDir, role.Name+".yaml")) {
		facts.Obstacle = "Holt has run on this machine, but is not installed as a service; to see what it has left behind, run: holt reset --dry-run"
		return facts, nil
	}
	if role.Err != nil {
		return Facts{}, role.Err
	}
	if name := role.Settings["name"]; name != "" {
		facts.Name = name
	}
	facts.Service, err = describeService(ctx, role, record.Cluster)
	if err != nil {
		return Facts{}, err
	}
	facts.Service.RunsPods = m.Agent.Present
	return facts, nil
}

// describeService reads a role's settings and identity. A server that has lost its data still belongs to recordedCluster.
func describeService(ctx context.Context, role machine.Role, recordedCluster string) (*Service, error) {
	s := &Service{
		Role:        role.Name,
		Running:     role.PID != 0,
		ClusterID:   recordedCluster,
		Joins:       len(list(role.Settings["join"])) > 0,
		ExternalAPI: role.Settings["external-api"] == "true",
		TLSNames:    list(role.Settings["tls-san"]),
		Kubeconfig:  role.Path("admin.kubeconfig"),
	}
	// A setting that is missing leaves the zero value, and the service itself reports an invalid one.
	s.ExternalIP, _ = netip.ParseAddr(role.Settings["node-external-ip"])
	port, _ := strconv.ParseUint(role.Settings["port"], 10, 16)
	s.Port = uint16(port)
	tokenText, _ := os.ReadFile(role.Settings["token-file"])
	token, _ := pki.ParseToken(string(tokenText))
	s.TokenFingerprint = token.Fingerprint
	if s.Running {
		output, _ := exec.CommandContext(ctx, fmt.Sprintf("/proc/%d/exe", role.PID), "version").Output() // only for a warning
		s.Version = strings.TrimSpace(strings.TrimPrefix(string(output), "holt"))
	}

	id, _, err := role.Identity()
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the identity of the %s: %w", role.Name, err)
	}
	s.ClusterID = id.Trust().ClusterID()
	s.AuthorityPEM = id.AuthorityPEM
	s.Lineage = id.Lineage
	s.Address = join.Address(id)
	return s, nil
}

// list splits the value of a flag that can be repeated.
func list(setting string) []string {
	return strings.FieldsFunc(setting, func(r rune) bool { return r == ',' })
}

// addresses returns the addresses that a node could use, beginning with defaultAddress.
func addresses(network machine.Network, defaultAddress netip.Addr) []netip.Addr {
	var all []netip.Addr
	if defaultAddress.IsValid() {
		all = append(all, defaultAddress)
	}
	for _, a := range network.Addresses {
		ip, _ := netip.AddrFromSlice(a.IP) // an invalid address is not global
		ip = ip.Unmap()
		isOwnLink := func(l netlink.Link) bool { return l.Attrs().Index == a.LinkIndex && machine.IsAgentLink(l) }
		usable := ip.IsGlobalUnicast() && ip.Is6() == defaultAddress.Is6() && !slices.ContainsFunc(network.Links, isOwnLink)
		if usable && !slices.Contains(all, ip) {
			all = append(all, ip)
		}
	}
	return all
}

// systemdObstacle tries the lock of holt install. The installation of an interrupted run may still be under way, and until it
// has written its configuration, the machine looks as if it had no Holt.
func systemdObstacle() string {
	dir, err := os.Open("/run/systemd/system")
	if err != nil {
		return "systemd is not running on this machine, and holt install needs it"
	}
	defer dir.Close()
	if unix.Flock(int(dir.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil {
		return "another holt install is still running on this machine; wait for it to finish, which can take 5 minutes"
	}
	return ""
}

func status(ctx context.Context, m machine.Machine) (Status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	api, _, err := m.Connect(ctx, "", "")
	if err != nil {
		return Status{}, err
	}
	defer api.Close()
	if err := api.RequireLeader(ctx); err != nil {
		return Status{}, err
	}
	var members holtapi.MemberList
	if err := api.Do(ctx, client.Request{Method: "GET", Path: join.PathMembers}, &members); err != nil {
		return Status{}, err
	}
	nodes, err := listNodes(ctx, api)
	if err != nil {
		return Status{}, err
	}
	s := Status{Servers: map[string]string{}, Nodes: map[string]string{}}
	for _, member := range members.Members {
		switch {
		case !member.Alive:
			s.Servers[member.Name] = "does not answer"
		case member.Role == "non-voter":
			s.Servers[member.Name] = "is not a voter yet"
		default:
			s.Servers[member.Name] = ""
		}
	}
	for _, node := range nodes {
		s.Nodes[node.Name] = whyNotReady(node)
	}
	return s, nil
}

func whyNotReady(node corev1.Node) string {
	for _, condition := range node.Status.Conditions {
		if condition.Type != corev1.NodeReady {
			continue
		}
		if condition.Status == corev1.ConditionTrue {
			return ""
		}
		return condition.Reason + ": " + condition.Message
	}
	return "it has not reported its status"
}

func runHolt(ctx context.Context, c Command) (Output, error) {
	program, err := os.Executable()
	if err != nil {
		return Output{}, err
	}
	if c.Installed {
		program = "/usr/local/bin/holt"
		if !machine.Exists(program) {
			program = "/usr/bin/holt"
		}
	}
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, c.Args...)
	cmd.Env = append(os.Environ(), "HOLT_TOKEN=") // a token in the login's environment is for some other cluster
	cmd.Stdin = strings.NewReader(c.Input)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	err = cmd.Run()
	_, failed := errors.AsType[*exec.ExitError](err)
	if err != nil && !failed {
		return Output{}, err
	}
	return Output{Stdout: stdout.String(), Stderr: stderr.String(), Failed: failed}, nil
}
