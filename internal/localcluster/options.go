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

// rootEnv names the environment variable that moves the directory of all clusters; tests use it.
const rootEnv = "HOLT_SANDBOX_ROOT"

// These limits follow from how addresses are assigned within a /24; see hostAddress.
const (
	maxServers = 89
	maxAgents  = 154
)

// Callers can test for these errors with errors.Is.
var (
	ErrNotRoot     = errors.New("a local cluster needs root, because its hosts are network namespaces; run holt with sudo")
	ErrNotFound    = errors.New("no such local cluster")
	ErrExists      = errors.New("the local cluster already exists")
	ErrUnknownHost = errors.New("no such host")
	ErrBusy        = errors.New("another holt command is using it")
)

// Options describes the cluster that Up starts. Only Name, Servers and Agents have no default.
type Options struct {
	// Name is a DNS label, unique on the machine.
	Name string
	// Servers is from 1 to 89, Agents from 0 to 154.
	Servers, Agents int
	// NumberOffset is added to the number of each host, which changes its name and its address. With 20, the first server is
	// server-21.
	NumberOffset int
	// LateAgents is how many of the last agents Up leaves off. Each of them joins when it is started.
	LateAgents int
	// IPFamily selects the addresses of nodes, pods and Services.
	IPFamily IPFamily
	// VirtualIP gives the API an address that outlives any server. The kubeconfig points to it.
	VirtualIP bool
	// AgentFlags holds extra flags for the hosts that run only an agent. The keys are flag names without dashes.
	AgentFlags map[string]string
	// ServerFlags holds extra flags for all servers, in the same form. Only the first server gets --restore and its options.
	ServerFlags map[string]string
	// LoadBalancers reserves a range of the hosts' network for Services of type LoadBalancer.
	LoadBalancers bool
	// Offline keeps the packets and DNS queries of hosts and pods on this machine.
	Offline bool
	// ServerAgents runs an agent on each server's host too.
	ServerAgents bool
	// Images is a directory that every agent imports images from; "" for none.
	Images string
	// Kubeconfig is where Up writes a second copy of the admin kubeconfig, and Down removes it; the file must not
	// exist. "" for none.
	Kubeconfig string
	// Root is the directory of all clusters; "" is $HOLT_SANDBOX_ROOT, or else /var/lib/holt/sandboxes.
	Root string
	// Binary is the program that hosts run; "" is the calling program.
	Binary string
	// Env is added to the environment of every host's process, as "KEY=value".
	Env []string
	// Pool is what the cluster's /24 is taken from; the zero value is DefaultPool.
	Pool netip.Prefix
	// Timeout bounds the wait for the cluster to be ready; 0 is DefaultTimeout.
	Timeout time.Duration
	// Keep leaves a cluster in place if it does not become ready, so that it can be inspected.
	Keep bool
	// Progress receives one line of plain text for each step of Up. If it is nil, the lines go to Log.
	Progress io.Writer
	// Log receives warnings. If it is nil, they are discarded.
	Log *slog.Logger
}

// complete validates o, and returns a copy with all defaults filled in and all paths made absolute.
func (o Options) complete() (Options, error) {
	if err := errors.Join(validateName(o.Name), o.IPFamily.validate()); err != nil {
		return o, err
	}
	if o.Name == "pods" { // holt down would kill the pods of an agent on this machine
		return o, errors.New("the name \"pods\" is reserved, because this machine's own pods use a cgroup with that name; choose another name")
	}
	if o.Servers < 1 || o.Servers > maxServers {
		return o, fmt.Errorf("a local cluster can have from 1 to %d servers, not %d", maxServers, o.Servers)
	}
	if o.Agents < 0 || o.Agents > maxAgents {
		return o, fmt.Errorf("a local cluster can have from 0 to %d agents, not %d", maxAgents, o.Agents)
	}
	if o.LoadBalancers && o.Agents > maxAgentsWithBalancers {
		return o, fmt.Errorf("with --load-balancers, a local cluster can have at most %d agents, not %d", maxAgentsWithBalancers, o.Agents)
	}
	// Agents have more addresses than servers, also beside load balancers.
	if o.NumberOffset < 0 || o.NumberOffset > 0 && o.NumberOffset+max(o.Servers, o.Agents) > maxServers {
		return o, fmt.Errorf("with an offset of %d, the numbers of the hosts are not between 1 and %d", o.NumberOffset, maxServers)
	}
	if o.LateAgents < 0 || o.LateAgents > o.Agents {
		return o, fmt.Errorf("from 0 to %d agents can be left off, not %d", o.Agents, o.LateAgents)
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
	// Check for root first, because other users cannot even inspect some of the paths.
	if err := requireRoot(); err != nil {
		return o, err
	}
	return o.completePaths()
}

func (o Options) completePaths() (Options, error) {
	var err error
	if o.Root, err = rootDir(o.Root); err != nil {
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
		return o, fmt.Errorf("checking the holt binary: %w", err)
	} else if !info.Mode().IsRegular() || info.Mode().Perm()&0o111 == 0 {
		return o, fmt.Errorf("the holt binary %s is not an executable file", o.Binary)
	}
	if o.Images != "" {
		if o.Images, err = filepath.Abs(o.Images); err != nil {
			return o, err
		}
		if info, err := os.Stat(o.Images); err != nil {
			return o, fmt.Errorf("checking the images directory: %w", err)
		} else if !info.IsDir() {
			return o, fmt.Errorf("the images path %s is not a directory", o.Images)
		}
	}
	if o.Kubeconfig != "" {
		if o.Kubeconfig, err = filepath.Abs(o.Kubeconfig); err != nil {
			return o, err
		}
		// Lstat normally fails, because the file is new. Other problems show up below, or when the file is created.
		if _, err := os.Lstat(o.Kubeconfig); err == nil {
			return o, fmt.Errorf("%s already exists and will not be overwritten; choose another file for the kubeconfig", o.Kubeconfig)
		}
		if info, err := os.Stat(filepath.Dir(o.Kubeconfig)); err != nil || !info.IsDir() {
			return o, fmt.Errorf("cannot write the kubeconfig: %s is not a directory", filepath.Dir(o.Kubeconfig))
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

// rootDir resolves symbolic links as far as the directory exists, because the kernel lists mounts by real paths.
func rootDir(root string) (string, error) {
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
		resolved, err := filepath.EvalSymlinks(existing)
		switch {
		case err == nil:
			return filepath.Join(resolved, rest), nil
		case errors.Is(err, os.ErrPermission):
			return "", ErrNotRoot
		case !errors.Is(err, os.ErrNotExist):
			return "", fmt.Errorf("resolving the directory for local clusters, %s: %w", root, err)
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
