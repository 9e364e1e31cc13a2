package credentials

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/holt-project/holt/internal/clusterrecord"
	"github.com/holt-project/holt/internal/pki"
)

// checkDataNotLost fails if the server would create a new cluster although it has belonged to one. It writes nothing.
//
// The server exits instead of waiting for its disk. The service manager starts it again, so it picks up a disk that was
// mounted, a restored backup and a changed configuration alike.
func (s *Server) checkDataNotLost() error {
	if s.ClusterRecord == "" || !s.Dir.HasNoData() {
		return nil
	}
	record, err := clusterrecord.Read(s.ClusterRecord)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if len(s.Join) > 0 {
		s.Log.Warn("this server has lost its data, and joins as a new server; if its disk is only not mounted, stop the server and mount it",
			"dataDir", s.Dir)
		return nil
	}

	reason := fmt.Sprintf("this server belongs to cluster %.12s and had its data in %s", record.Cluster, record.DataDir)
	if err != nil {
		reason = fmt.Sprintf("this server may belong to a cluster, and the record of that cannot be read (%v)", err)
	}
	restore := fmt.Sprintf("holt server restore FILE --keyring KEYS --name %s --bind %s --port %d --data-dir %s",
		s.Name, s.Bind, s.Port, s.Dir)
	return fmt.Errorf(`refusing to create a new cluster: %s has no data, but %s
  If the data disk is not mounted, mount it. If the data has moved, correct --data-dir.
  If other servers are running, join them. On one of them, run: holt token create --role server > server-token
    Then run here: holt install --join https://SERVER:%d --token-file server-token (without systemd, pass these flags to holt server)
  If no server is left, restore a backup: %s
  To give up that cluster and create a new, empty one, run: rm %s`, s.Dir, reason, s.Port, restore, s.ClusterRecord)
}

// RecordCluster brings the cluster record up to date. A failure is only logged, because the server works without a record.
func (s *Server) RecordCluster(trust pki.Trust) {
	if s.ClusterRecord == "" {
		return
	}
	record := clusterrecord.Record{Cluster: trust.ClusterID(), Created: CreationTime(trust), DataDir: string(s.Dir)}
	stored, err := clusterrecord.Read(s.ClusterRecord) // a record that cannot be read is replaced
	if err == nil && stored.Cluster == record.Cluster && stored.DataDir == record.DataDir {
		return
	}
	if err == nil && stored.Cluster != record.Cluster {
		s.Log.Warn("the data directory belongs to a different cluster than at the last start",
			"dataDir", s.Dir, "cluster", record.Cluster, "previousCluster", stored.Cluster, "previousDataDir", stored.DataDir)
	}
	if err := record.Write(s.ClusterRecord); err != nil {
		s.Log.Warn("cannot record which cluster this server belongs to, so it may create a new cluster if it loses its data directory; "+
			"set "+clusterrecord.Variable+" to a writable file on another disk", "error", err)
	}
}

// CreationTime returns when the cluster's first CA became valid, which is shortly before the cluster was created. It returns
// the zero time if there is no such CA.
func CreationTime(trust pki.Trust) time.Time {
	first, err := pki.ParseCertificate(trust.Find(trust.ClusterID()))
	if err != nil {
		return time.Time{}
	}
	return first.NotBefore
}
