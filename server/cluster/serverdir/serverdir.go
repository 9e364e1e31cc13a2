package serverdir

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/cluster/ranges"
	"github.com/holt-project/holt/server/consensus"
)

const (
	gossipKeyFile = "gossip.key"
	clusterFile   = "cluster.json"
)

// Dir is the path of a server's data directory.
type Dir string

// Path returns the path of a file in the directory.
func (d Dir) Path(name string) string { return filepath.Join(string(d), name) }

// Identity returns the directory with the server's certificate.
func (d Dir) Identity() string { return d.Path("tls") }

// Raft returns the directory with the cluster's state.
func (d Dir) Raft() string { return d.Path("raft") }

// UnfinishedRaft returns the directory that marks a restore in progress. A restore creates it first, and renames it to Raft
// as its last step.
func (d Dir) UnfinishedRaft() string { return d.Raft() + datadir.HalfSuffix }

// Keyring returns the default path of the key ring.
func (d Dir) Keyring() string { return d.Path(keyring.File) }

// Bootstrap returns the file with the secrets of a new cluster.
func (d Dir) Bootstrap() string { return d.Path("bootstrap.json") }

// Kubeconfig returns the administrator's kubeconfig.
func (d Dir) Kubeconfig() string { return d.Path("admin.kubeconfig") }

// TokenFiles returns the file with the join token of each role.
func (d Dir) TokenFiles() map[string]string {
	return map[string]string{pki.RoleServer: d.Path("server-token"), pki.RoleAgent: d.Path("agent-token")}
}

// Lock creates the directory if necessary, and keeps other servers out of it until release is called.
func (d Dir) Lock() (release func(), err error) { return datadir.Lock(string(d), "server") }

// StoppedRaft describes the Raft storage of the server with this name, for use while that server is not running.
func (d Dir) StoppedRaft(name string, trust pki.Trust, ring encryption.Ring, log *slog.Logger) consensus.Config {
	return consensus.Config{Name: name, Cluster: trust.ClusterID(), DataDir: d.Raft(), Keys: encryption.NewHolder(ring), Log: log}
}

// SaveCredentials writes what a server has received from its cluster. The identity comes last, because the next start takes
// it as the sign that the directory is complete.
func (d Dir) SaveCredentials(id pki.Identity, gossipKeys [][]byte, clusterRanges ranges.Ranges) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	if err := d.SaveGossipKeys(gossipKeys); err != nil {
		return err
	}
	data, err := json.Marshal(clusterRanges.Shared())
	if err != nil {
		return err
	}
	if err := datadir.WriteFile(d.Path(clusterFile), data); err != nil {
		return err
	}
	return id.Save(d.Identity())
}

// SaveGossipKeys writes the keys one after the other. There are two only during a rotation.
func (d Dir) SaveGossipKeys(keys [][]byte) error {
	content := slices.Concat(keys...)
	// Skip an unnecessary write, which would fail on a full disk. A file that cannot be read is replaced.
	stored, _ := os.ReadFile(d.Path(gossipKeyFile))
	if bytes.Equal(stored, content) {
		return nil
	}
	return datadir.WriteFile(d.Path(gossipKeyFile), content)
}

// ReadGossipKeys returns the keys that were saved last.
func (d Dir) ReadGossipKeys() ([][]byte, error) {
	content, err := os.ReadFile(d.Path(gossipKeyFile))
	if err != nil {
		return nil, fmt.Errorf("read the gossip key: %w", err)
	}
	return slices.Collect(slices.Chunk(content, gossip.KeySize)), nil
}

// ReadRanges returns the address ranges of the directory's cluster.
func (d Dir) ReadRanges() (ranges.Ranges, error) {
	data, err := os.ReadFile(d.Path(clusterFile))
	if err != nil {
		return ranges.Ranges{}, fmt.Errorf("read the cluster's address ranges: %w", err)
	}
	var shared join.Cluster
	if err := json.Unmarshal(data, &shared); err != nil {
		return ranges.Ranges{}, fmt.Errorf("%s: %w", d.Path(clusterFile), err)
	}
	return ranges.Of(shared), nil
}
