package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/holt-project/holt/internal/clusterrecord"
	"github.com/holt-project/holt/internal/pki"
)

// hasNoData reports whether the data directory is known to lack a certificate, state and an unfinished restore. If one of
// them cannot be examined, it returns false, and the step that reads it reports the error.
func hasNoData(c *Config) bool {
	if _, err := pki.LoadIdentity(c.path(identityDir)); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	if _, err := os.Lstat(c.path(unfinishedRaftDir)); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	return checkNoState(c) == nil
}

// checkDataNotLost fails if the server would create a new cluster although it has belonged to one. It writes nothing.
//
// The server exits instead of waiting for its disk. The service manager starts it again, so it picks up a disk that was
// mounted, a restored backup and a changed configuration alike.
func checkDataNotLost(c *Config) error {
	if c.ClusterRecord == "" || !hasNoData(c) {
		return nil
	}
	record, err := clusterrecord.Read(c.ClusterRecord)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if len(c.Join) > 0 {
		c.Log.Warn("this server has lost its data, and joins as a new server; if its disk is only not mounted, stop the server and mount it",
			"dataDir", c.DataDir)
		return nil
	}

	reason := fmt.Sprintf("this server belongs to cluster %.12s and had its data in %s", record.Cluster, record.DataDir)
	if err != nil {
		reason = fmt.Sprintf("this server may belong to a cluster, and the record of that cannot be read (%v)", err)
	}
	restore := fmt.Sprintf("holt server restore FILE --keyring KEYS --name %s --bind %s --port %d --data-dir %s",
		c.Name, c.Bind, c.Port, c.DataDir)
	return fmt.Errorf(`refusing to create a new cluster: %s has no data, but %s
  If the data disk is not mounted, mount it. If the data has moved, correct --data-dir.
  If other servers are running, join them. On one of them, run: holt token create --role server > server-token
    Then run here: holt install --join https://SERVER:%d --token-file server-token (without systemd, pass these flags to holt server)
  If no server is left, restore a backup: %s
  To give up that cluster and create a new, empty one, run: rm %s`, c.DataDir, reason, c.Port, restore, c.ClusterRecord)
}

func logNewCluster(c *Config, trust pki.Trust) {
	c.Log.Info("created a new cluster, because the data directory was empty and --join is not set",
		"cluster", trust.ClusterID(), "dataDir", c.DataDir)
}

// recordCluster brings the cluster record up to date. A failure is only logged, because the server works without a record.
func recordCluster(c *Config, trust pki.Trust) {
	if c.ClusterRecord == "" {
		return
	}
	record := clusterrecord.Record{Cluster: trust.ClusterID(), Created: creationTime(trust), DataDir: c.DataDir}
	stored, err := clusterrecord.Read(c.ClusterRecord) // a record that cannot be read is replaced
	if err == nil && stored.Cluster == record.Cluster && stored.DataDir == record.DataDir {
		return
	}
	if err == nil && stored.Cluster != record.Cluster {
		c.Log.Warn("the data directory belongs to a different cluster than at the last start",
			"dataDir", c.DataDir, "cluster", record.Cluster, "previousCluster", stored.Cluster, "previousDataDir", stored.DataDir)
	}
	if err := record.Write(c.ClusterRecord); err != nil {
		c.Log.Warn("cannot record which cluster this server belongs to, so it may create a new cluster if it loses its data directory; "+
			"set "+clusterrecord.Variable+" to a writable file on another disk", "error", err)
	}
}

// creationTime returns when the cluster's first CA became valid, which is shortly before the cluster was created. It returns
// the zero time if there is no such CA.
func creationTime(trust pki.Trust) time.Time {
	first, err := pki.ParseCertificate(trust.Find(trust.ClusterID()))
	if err != nil {
		return time.Time{}
	}
	return first.NotBefore
}
