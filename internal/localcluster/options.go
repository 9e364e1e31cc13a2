package localcluster

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Defaults of Options.
const (
	DefaultName    = "default"
	DefaultServers = 3
	DefaultAgents  = 2
	DefaultTimeout = 3 * time.Minute
	DefaultPool    = "10.87.0.0/16" // Podman has 10.88 and what follows
	defaultRoot    = "/var/lib/holt/sandboxes"
)

// rootEnv names the environment variable that moves the folder of all clusters; tests use it.
const rootEnv = "HOLT_SANDBOX_ROOT"

// The limits come from how addresses are dealt out within a /24: see hostAddress.
const (
	maxServers = 89
	maxAgents  = 154
)

// Errors that callers may tell apart with errors.Is.
var (
	ErrNotRoot     = errors.New("a local cluster needs root: its hosts are network namespaces; run holt with sudo")
	ErrNotFound    = errors.New("no such local cluster")
	ErrExists      = errors.New("the local cluster exists already")
	ErrUnknownHost = errors.New("no such host")
	ErrBusy        = errors.New("another holt command is at work on it")
)

// Options describe the cluster that Up starts. The zero value of every field but Name, Servers and Agents is usable.
type Options struct {
	// Name is a DNS label, unique on the machine.
	Name string
	// Servers is from 1 to 89, Agents from 0 to 154.
	Servers, Agents int
	// IPFamily is that of nodes, pods and Services.
	IPFamily IPFamily
	// VirtualIP gives the API an address that outlives any server. The kubeconfig names it.
	VirtualIP bool
	// AgentFlags are further flags of the hosts that are only agents, by their names without dashes.
	AgentFlags map[string]string
	// ServerFlags are further flags of all servers, in the same form.
	ServerFlags map[string]string
	// LoadBalancers gives the Services of that type a range in the hosts' network.
	LoadBalancers bool
	// Offline keeps the packets and DNS queries of hosts and pods on this machine.
	Offline bool
	// ServerAgents runs an agent on each server's host too.
	ServerAgents bool
	// Images is a folder that every agent imports images from; "" for none.
	Images string
	// Kubeconfig is where Up writes a second copy of the admin kubeconfig, and Down removes it; the file must not
	// exist. "" for none.
	Kubeconfig string
	// Root is the folder of all clusters; "" is $HOLT_SANDBOX_ROOT, or else /var/lib/holt/sandboxes.
	Root string
	// Binary is the program that hosts run; "" is the calling program.
	Binary string
	// Env is added to the environment of every host's process, as "KEY=value".
	Env []string
	// Pool is what the cluster's /24 is taken from; the zero value is DefaultPool.
	Pool netip.Prefix
	// Timeout bounds the wait for the cluster to be ready; 0 is DefaultTimeout.
	Timeout time.Duration
	// Keep leaves a cluster that did not become ready as it is, to be looked at.
	Keep bool
	// Progress receives one line of plain text for each step of Up. If it is nil, the lines go to Log.
	Progress io.Writer
	// Log receives warnings. If it is nil, they are discarded.
	Log *slog.Logger
}

// complete returns a copy with every default filled in and every path absolute, or says what is wrong with o.
func (o Options) complete() (Options, error) {
	if err := errors.Join(validateName(o.Name), o.IPFamily.validate()); err != nil {
		return o, err
	}
	if o.Name == "pods" { // holt down would kill the pods of an agent on this machine
		return o, errors.New("the name pods belongs to the cgroup of this machine's own pods: choose another")
	}
	if o.Servers < 1 || o.Servers > maxServers {
		return o, fmt.Errorf("a local cluster has from 1 to %d servers, not %d", maxServers, o.Servers)
	}
	if o.Agents < 0 || o.Agents > maxAgents {
		return o, fmt.Errorf("a local cluster has from 0 to %d agents, not %d", maxAgents, o.Agents)
	}
	if o.LoadBalancers && o.Agents > maxAgentsBesideBalancers {
		return o, fmt.Errorf("--load-balancers leaves addresses for %d agents, not %d", maxAgentsBesideBalancers, o.Agents)
	}
	if o.Timeout < 0 {
		return o, fmt.Errorf("the timeout must be positive, not %s", o.Timeout)
	}
	if o.Timeout == 0 {
		o.Timeout = DefaultTimeout
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if !o.Pool.IsValid() {
		o.Pool = netip.MustParsePrefix(DefaultPool)
	}
	if !o.Pool.Addr().Is4() || o.Pool.Bits() < 16 || o.Pool.Bits() > 24 {
		return o, fmt.Errorf("the subnet pool must be an IPv4 prefix from /16 to /24, not %s", o.Pool)
	}
	o.Pool = o.Pool.Masked()
	// Before the paths: without root some of them cannot even be looked at.
	if err := requireRoot(); err != nil {
		return o, err
	}
	return o.completePaths()
}

func (o Options) completePaths() (Options, error) {
	var err error
	if o.Root, err = rootFolder(o.Root); err != nil {
		return o, err
	}
	if o.Binary == "" {
		if o.Binary, err = os.Executable(); err != nil {
			return o, fmt.Errorf("finding the holt binary: %w", err)
		}
	}
	if o.Binary, err = filepath.Abs(o.Binary); err != nil {
		return o, err
	}
	if info, err := os.Stat(o.Binary); err != nil {
		return o, fmt.Errorf("the binary for hosts: %w", err)
	} else if !info.Mode().IsRegular() || info.Mode().Perm()&0o111 == 0 {
		return o, fmt.Errorf("the binary for hosts, %s, is not an executable file", o.Binary)
	}
	if o.Images != "" {
		if o.Images, err = filepath.Abs(o.Images); err != nil {
			return o, err
		}
		if info, err := os.Stat(o.Images); err != nil {
			return o, fmt.Errorf("the images folder: %w", err)
		} else if !info.IsDir() {
			return o, fmt.Errorf("the images folder, %s, is not a folder", o.Images)
		}
	}
	if o.Kubeconfig != "" {
		if o.Kubeconfig, err = filepath.Abs(o.Kubeconfig); err != nil {
			return o, err
		}
		if _, err := os.Lstat(o.Kubeconfig); err == nil {
			return o, fmt.Errorf("%s exists and is not overwritten; name another file for the kubeconfig", o.Kubeconfig)
		}
		if info, err := os.Stat(filepath.Dir(o.Kubeconfig)); err != nil || !info.IsDir() {
			return o, fmt.Errorf("the kubeconfig cannot be written: %s is not a folder", filepath.Dir(o.Kubeconfig))
		}
	}
	return o, nil
}

// report shows one line of progress.
func (o Options) report(line string) {
	if o.Progress == nil {
		o.Log.Info(line)
		return
	}
	_, _ = fmt.Fprintln(o.Progress, line) // the cluster can start even if nobody is reading
}

func validateName(name string) error {
	if problems := validation.IsDNS1123Label(name); len(problems) > 0 {
		return fmt.Errorf("local cluster name %q: %s", name, problems[0])
	}
	return nil
}

// rootFolder resolves symbolic links as far as the folder exists, because the kernel lists mounts by real paths.
func rootFolder(root string) (string, error) {
	if root == "" {
		root = os.Getenv(rootEnv)
	}
	if root == "" {
		root = defaultRoot
	}
	root, err := filepath.Abs(root)
	if err != nil {
		return "", err
	}
	rest := ""
	for existing := root; ; existing = filepath.Dir(existing) {
		if real, err := filepath.EvalSymlinks(existing); err == nil {
			return filepath.Join(real, rest), nil
		} else if errors.Is(err, os.ErrPermission) {
			return "", ErrNotRoot
		} else if !errors.Is(err, os.ErrNotExist) {
			return "", fmt.Errorf("the local clusters' folder %s: %w", root, err)
		}
		rest = filepath.Join(filepath.Base(existing), rest)
	}
}

func requireRoot() error {
	if os.Geteuid() != 0 {
		return ErrNotRoot
	}
	return nil
}
