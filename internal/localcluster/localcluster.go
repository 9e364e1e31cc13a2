package localcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// Cluster is a handle on a cluster. Any number may exist for one cluster, in any number of processes.
type Cluster struct {
	dir    string
	groups cgroups
	log    *slog.Logger

	// adopt sets the fields below, and they never change afterward.
	rec   *record // nil until Up has planned what the local cluster consists of
	lan   lan
	admin adminKubeconfig
	hosts []*host // in the record's order
}

// States of a host.
const (
	StateRunning = "running"
	StatePaused  = "paused"
	StateCut     = "cut"
	// StateStopped means that no holt process runs on the host; pods may.
	StateStopped = "stopped"
)

// Host describes the state of a host at one moment.
type Host struct {
	Name    string `json:"name"`
	Role    string `json:"role"`
	Address string `json:"address"`
	// PID is the ID of the holt process, or 0 if the host is stopped.
	PID int `json:"pid"`
	// State is the first of stopped, paused, cut and running that applies.
	State string `json:"state"`
	// Leader reports whether the host is the leader. It is false for a paused or cut-off leader, which cannot be asked.
	Leader bool `json:"leader"`
	// RunsAgent is true for an agent, and for a server with an agent beside it.
	RunsAgent bool `json:"-"`
	// NetNS is the name of the host's network namespace, as for ip netns exec.
	NetNS string `json:"netns"`
}

// Load returns a handle on a cluster that Up started, below $HOLT_SANDBOX_ROOT or else /var/lib/holt/sandboxes. The
// error wraps ErrNotFound if there is none.
func Load(name string) (*Cluster, error) {
	dir, err := clusterDir(name)
	if err != nil {
		return nil, err
	}
	return load(dir)
}

func load(dir string) (*Cluster, error) {
	name := filepath.Base(dir)
	// Any other error from Stat shows up again when the record is read.
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return nil, notFound(name)
	} else if errors.Is(err, os.ErrPermission) {
		return nil, ErrNotRoot
	}
	rec, err := readRecord(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("local cluster %s was only partly created; remove it with: holt down --name %s", name, name)
	}
	if errors.Is(err, os.ErrPermission) {
		return nil, ErrNotRoot
	}
	if err != nil {
		return nil, err
	}
	return newCluster(dir, rec, slog.New(slog.DiscardHandler))
}

func newCluster(dir string, rec *record, log *slog.Logger) (*Cluster, error) {
	groups, err := findCgroups()
	if err != nil {
		return nil, err
	}
	s := &Cluster{dir: dir, groups: groups, log: log}
	if rec != nil {
		s.adopt(rec)
	}
	return s, nil
}

// adopt sets up the cluster's network and hosts from a record.
func (s *Cluster) adopt(rec *record) {
	s.rec = rec
	s.lan = rec.lan(s.dir)
	s.admin = adminKubeconfig{file: s.Kubeconfig(), copy: rec.Kubeconfig, servers: rec.servers()}
	for _, h := range rec.Hosts {
		s.hosts = append(s.hosts, &host{
			hostRecord: h,
			paths:      hostPaths(s.dir, h.Name),
			cgroup:     rec.cgroup(h),
			weight:     rec.weight(h),
			env:        rec.Env,
			groups:     s.groups,
			lan:        s.lan,
		})
	}
}

// joinAll waits until all processes that this handle started were reaped.
func (s *Cluster) joinAll() {
	for _, h := range s.hosts {
		h.reapers.Wait()
	}
}

// List returns the names of all clusters, sorted, including those that an interrupted Up left behind.
func List() ([]string, error) {
	root, err := rootDir("")
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(root)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if e.IsDir() && validateName(e.Name()) == nil {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)
	return names, nil
}

func clusterDir(name string) (string, error) {
	if err := validateName(name); err != nil {
		return "", err
	}
	root, err := rootDir("")
	if err != nil {
		return "", err
	}
	return filepath.Join(root, name), nil
}

func notFound(name string) error {
	return fmt.Errorf("local cluster %s: %w; start one with: holt up --name %s", name, ErrNotFound, name)
}

// Name is the cluster's name.
func (s *Cluster) Name() string { return s.rec.Name }

// Dir is the cluster's directory; a host's data, log and run directories are in hosts/HOST below it.
func (s *Cluster) Dir() string { return s.dir }

// Kubeconfig is the path of the administrator's kubeconfig: its current context is the first server's, and each server
// has a context of its name.
func (s *Cluster) Kubeconfig() string { return filepath.Join(s.dir, kubeconfigFile) }

// LogFile is the path of a host's log, which collects the output of its holt process across restarts.
func (s *Cluster) LogFile(host string) string { return hostPaths(s.dir, host).logFile }

// DataDir is the path of a host's data directory.
func (s *Cluster) DataDir(host string) string { return hostPaths(s.dir, host).data }

// RunDir is the path of a host's run directory, whose contents do not survive a reboot.
func (s *Cluster) RunDir(host string) string { return hostPaths(s.dir, host).run }

// UpgradeKeyFile takes the place of /etc/holt/upgrade.pub for a host. Up does not create it.
func (s *Cluster) UpgradeKeyFile(host string) string { return hostPaths(s.dir, host).upgradeKeys }

// ClusterRecord takes the place of /etc/holt/server.cluster for a host. The host's server writes it.
func (s *Cluster) ClusterRecord(host string) string { return hostPaths(s.dir, host).clusterRecord }

// Hosts lists the hosts, servers first. A server is shown as the leader only if it responds within two seconds.
func (s *Cluster) Hosts(ctx context.Context) ([]Host, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	// If the kubeconfig has not been written yet, cluster is nil and no host is shown as the leader.
	cluster, err := s.admin.api()
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	hosts := make([]Host, len(s.hosts))
	var group errgroup.Group
	for i, h := range s.hosts {
		group.Go(func() (err error) {
			if hosts[i], err = h.inspect(); err != nil {
				return err
			}
			if cluster != nil && h.Role == RoleServer && hosts[i].State == StateRunning {
				hosts[i].Leader = isLeader(ctx, cluster, h)
			}
			return nil
		})
	}
	return hosts, group.Wait()
}

// isLeader asks a server whether it is the leader. It returns false if the server does not respond.
func isLeader(ctx context.Context, cluster API, h *host) bool {
	leader, err := cluster.Status(ctx, h.Address)
	if err == nil {
		return leader
	}
	// After holt rotate, only the kubeconfig in the server's own data directory works.
	ownConfig := adminKubeconfig{file: filepath.Join(h.paths.data, "admin.kubeconfig")}
	own, err := ownConfig.api()
	if err != nil {
		return false
	}
	// Status returns false with any error.
	leader, _ = own.Status(ctx, h.Address)
	return leader
}
