package localcluster

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// adminKubeconfig manages the administrator's kubeconfig: the cluster's own file, and the user's copy of it.
type adminKubeconfig struct {
	file    string
	copy    string // "" for none
	servers []netip.Addr
}

// api returns an error that wraps os.ErrNotExist until the first server has written its kubeconfig.
func (k adminKubeconfig) api() (API, error) {
	data, err := os.ReadFile(k.file)
	if err != nil {
		return nil, err
	}
	return newAPI(data, k.servers)
}

// adopt creates the cluster's own file from the one that the first server wrote. It adds a context for each server, named
// after its host, so that kubectl can still be used when the first server is killed.
func (k adminKubeconfig) adopt(written []byte, hosts []hostRecord) error {
	servers := map[string]string{}
	for _, h := range hosts {
		if h.Role == RoleServer {
			servers[h.Name] = serverURL(h.Address)
		}
	}
	content, err := kubeconfig.WithServers(written, servers)
	if err != nil {
		return fmt.Errorf("adding the servers to the admin kubeconfig: %w", err)
	}
	return datadir.WriteFile(k.file, content)
}

// publish creates the user's copy. It never overwrites a file, which might hold the user's other clusters. A failed write
// leaves a partial copy, which withdraw removes.
func (k adminKubeconfig) publish() error {
	if k.copy == "" {
		return nil
	}
	content, err := os.ReadFile(k.file)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(k.copy, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("writing the kubeconfig: %w", err)
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Close())
}

// withdraw removes the user's copy, but only if it refers to just this cluster or is a partial copy left by a killed Up.
func (k adminKubeconfig) withdraw() error {
	if k.copy == "" {
		return nil
	}
	own, err := os.ReadFile(k.file)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	theirs, err := os.ReadFile(k.copy)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	// SameCluster is false for a file that cannot be parsed, so that file is kept.
	if !bytes.HasPrefix(own, theirs) && !kubeconfig.SameCluster(own, theirs) {
		return nil
	}
	return os.Remove(k.copy)
}
