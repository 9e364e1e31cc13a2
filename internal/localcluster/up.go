package localcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/kernel"
)

// cleanupTimeout limits the removal of a cluster that did not become ready. The caller's context may be done by then.
const cleanupTimeout = time.Minute

// Up starts a cluster and returns once every server is serving, one of them is the leader, and every agent's Node is Ready.
// If that fails or ctx is canceled, Up removes what it created, unless Options.Keep is set. The error wraps a *StartError
// if a host is to blame, and ErrExists if the name is taken.
func Up(ctx context.Context, o Options) (*Cluster, error) {
	o, err := o.complete()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(o.Root, o.Name)
	unlock, err := reserve(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	s, err := newCluster(dir, nil, o.Log)
	if err != nil {
		return nil, errors.Join(err, removeFiles(dir))
	}

	err = s.bringUp(ctx, o)
	if err == nil {
		return s, nil
	}
	if o.Keep && s.rec != nil {
		return nil, fmt.Errorf("%w\nThe local cluster has been kept. Remove it with: holt down --name %s", err, o.Name)
	}
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if cleanupErr := s.tearDown(cleanup); cleanupErr != nil {
		return nil, errors.Join(err, cleanupErr)
	}
	if _, ok := errors.AsType[*StartError](err); ok {
		return nil, fmt.Errorf("%w\nThe local cluster and its logs have been removed. To keep them next time, add --keep", err)
	}
	return nil, err
}

// reserve claims the cluster's name by creating and locking its directory. If only the locking fails, the directory stays,
// and Down removes it.
func reserve(ctx context.Context, dir string) (unlock func(), err error) {
	// Removing the last cluster also removes the parent directory, which can happen between these two calls.
	for range 10 {
		if err = os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
			return nil, fmt.Errorf("creating the directory for local clusters: %w", err)
		}
		err = os.Mkdir(dir, 0o700)
		if !errors.Is(err, os.ErrNotExist) {
			break
		}
	}
	name := filepath.Base(dir)
	if errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("%w: %s, in %s; remove it with: holt down --name %s, or list its hosts with holt hosts --name %s "+
			"and start each one with: holt host start HOST --name %s", ErrExists, name, dir, name, name, name)
	}
	if err != nil {
		return nil, fmt.Errorf("creating the local cluster's directory: %w", err)
	}
	return lockDir(ctx, dir, unix.LOCK_EX)
}

// bringUp creates and starts all hosts, and waits until they are ready. If it fails, it leaves behind what it has created or
// started, and the caller must remove that with tearDown.
func (s *Cluster) bringUp(ctx context.Context, o Options) error {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	if err := s.claim(ctx, o); err != nil {
		return err
	}
	// The cluster may work with a small neighbor table, so this is only a warning.
	if err := kernel.CheckNeighbours(len(s.hosts) * len(s.hosts)); err != nil {
		o.Log.Warn("the hosts may be unable to reach each other", "error", err)
	}
	resolvers, err := machineResolvConf(resolvConfSources)
	if err != nil {
		return err
	}
	if o.Offline {
		resolvers = nil
	}
	if err := datadir.WriteFile(filepath.Join(s.dir, resolvConfFile), resolvers); err != nil {
		return err
	}

	var booting errgroup.Group
	for _, h := range s.hosts {
		booting.Go(func() error { return s.prepareHost(ctx, o, h) })
	}
	if err := booting.Wait(); err != nil {
		return err
	}

	started := s.hosts[:len(s.hosts)-o.LateAgents]
	w := &watch{hosts: started, report: o.report}
	if err := s.startFirst(ctx, w); err != nil {
		return err
	}
	for _, h := range started[1:] {
		if err := h.spawn(); err != nil {
			return err
		}
	}
	cluster, err := s.admin.api()
	if err != nil {
		return err
	}
	if err := w.awaitReady(ctx, cluster); err != nil {
		return err
	}
	return s.admin.publish()
}

// prepareHost boots a host. For a server that also runs an agent, it writes that agent's configuration file.
func (s *Cluster) prepareHost(ctx context.Context, o Options, h *host) error {
	if err := h.boot(ctx); err != nil {
		return err
	}
	if h.Role != RoleServer || !h.runsAgent() {
		return nil
	}
	settings, err := json.Marshal(s.rec.agentSettings(o, s.dir, h.hostRecord))
	if err != nil {
		return err
	}
	return datadir.WriteFile(h.paths.agentConfig, settings)
}

// claim picks a subnet and creates what all hosts share: the record, the bridge, the firewall rules and the parent cgroup.
// It holds the machine lock throughout. If it fails, the caller must remove what was created with tearDown.
func (s *Cluster) claim(ctx context.Context, o Options) error {
	unlock, err := lockMachine(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	other, err := claimedElsewhere(s.dir)
	if err != nil {
		return err
	}
	if other != "" {
		return fmt.Errorf("%w: %s, in %s; choose another name", ErrExists, o.Name, other)
	}
	leftover, err := recoverRecord(s.dir)
	if err != nil {
		return err
	}
	if leftover != nil {
		return fmt.Errorf("%w: %s, although its directory was deleted; remove what is left with: holt down --name %s",
			ErrExists, o.Name, o.Name)
	}

	index, subnet, err := pickSubnet(o.Root, o.Pool)
	if err != nil {
		return err
	}
	rec := plan(o, s.dir, index, subnet)
	if err := rec.write(s.dir); err != nil {
		return fmt.Errorf("writing the local cluster's record: %w", err)
	}
	s.adopt(&rec)
	o.report(fmt.Sprintf("Creating local cluster %s in %s (subnet %s)", rec.Name, s.dir, rec.Subnet))
	if err := s.lan.makeBridge(); err != nil {
		return err
	}
	if err := s.lan.setForwarding(); err != nil {
		return err
	}
	// A failure is only logged, because the firewall may let the traffic through anyway.
	s.lan.openFirewall(s.log)
	return s.groups.make(filepath.Join(cgroupTop, rec.Name))
}

// startFirst starts the server that bootstraps the cluster. It copies that server's join tokens and admin kubeconfig to the
// cluster's directory, so that the other hosts do not depend on the first host's disk.
func (s *Cluster) startFirst(ctx context.Context, w *watch) error {
	first := s.hosts[0]
	if err := first.spawn(); err != nil {
		return err
	}
	return w.await(ctx, func() (*pending, error) { return s.checkFirst(ctx) })
}

// checkFirst copies the first server's credentials once that server is serving. Until then, it returns what is pending. A
// file that cannot be read yet counts as pending, so the caller tries again. Only a failure to save the copies is an error.
func (s *Cluster) checkFirst(ctx context.Context) (*pending, error) {
	first := s.hosts[0]
	config, err := os.ReadFile(filepath.Join(first.paths.data, "admin.kubeconfig"))
	if err != nil {
		return notStarted(first, "it has not written its admin kubeconfig: "+err.Error()), nil
	}
	cluster, err := newAPI(config, s.rec.servers())
	if err != nil {
		return notStarted(first, err.Error()), nil // the file may be only partly written
	}
	if _, reason := probeServer(ctx, cluster, first.Address); reason != "" {
		return notStarted(first, reason), nil
	}

	for _, file := range []string{serverTokenFile, agentTokenFile} {
		token, err := os.ReadFile(filepath.Join(first.paths.data, file))
		if err != nil {
			return notStarted(first, "it has not written its join tokens: "+err.Error()), nil
		}
		if err := datadir.WriteFile(filepath.Join(s.dir, file), token); err != nil {
			return nil, err
		}
	}
	return nil, s.admin.adopt(config, s.rec.Hosts)
}
