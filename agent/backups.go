package agent

import (
	"crypto/tls"
	"net/http"
	"time"

	"github.com/holt-project/holt/agent/backup"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/restic"
)

// backupIdleTimeout is the minimum time that a backup waits for a leader that has stopped responding.
const backupIdleTimeout = 10 * time.Second

// newBackups wires the backups and restores of the node's volumes. Closing t closes its connections.
func newBackups(t *tasks, cfg *Config, self member, desired *desired, w *workloads, images *sizedVolumes) *backup.Service {
	// Backups have their own connections, so that watches and leases never queue behind their data.
	servers := client.Follow(self.identity.ClientTLS, func(c *tls.Config) *http.Transport { return client.NewTransport(c, backupIdleTimeout) })
	t.afterStop(servers.CloseIdleConnections)
	var serverHost func(string) string
	if self.outside {
		serverHost = func(clusterAddress string) string {
			apiSlice := desired.slices.Get(apiService.Namespace, apiService.Name)
			return nodenet.ExternalServersOf(apiSlice).Replace(clusterAddress)
		}
	}
	return backup.New(backup.Config{
		Node:       cfg.Name,
		Dir:        cfg.data("shadows"),
		Restic:     restic.Runner{ProgramDir: cfg.data("bin"), TempDir: cfg.data("restic")},
		Servers:    servers,
		ServerHost: serverHost,
		Pods:       w.pods,
		Volumes:    desired.transfers,
		Synced:     []<-chan struct{}{desired.synced, desired.volumes.Synced(), images.records.Synced()},
		HasVolume: func(name string) bool {
			return desired.volumes.Get("", name) != nil || images.records.Get("", name) != nil
		},
		Headroom: desired.transfers.Headroom,
		Log:      cfg.Log,
	})
}
