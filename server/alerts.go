package server

import (
	"context"
	"fmt"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/diagnosis/status"
	"github.com/holt-project/holt/server/monitoring/alerts"
	"github.com/holt-project/holt/server/monitoring/alerts/triage"
	"github.com/holt-project/holt/server/monitoring/metrics"
)

// alertsOutageFile notes that this server has reported a lost quorum.
const alertsOutageFile = "alerts-outage.json"

// newAlerts wires the alerts. Their loop is made separately, because it needs the reports, and the reports in turn list the
// receivers that are down.
func newAlerts(cfg *Config, m *member, meters *metrics.Set,
	speedup triage.Speedup) (*alerts.Service, func(status.Overview, *volumes.Service) service, error) {
	self := m.ownAPI(cfg)
	alerter := alerts.New(alerts.Config{
		Name:       cfg.Name,
		ClusterID:  m.clusterID,
		Version:    cfg.Version,
		Off:        cfg.NoControllers, // a restore drill has the receivers of the real cluster
		OutageFile: cfg.path(alertsOutageFile),
		Speedup:    speedup,
		Store:      m.store,
		Raft:       m.raft,
		Writer:     self,
		Peers:      m.servers(),
		Log:        cfg.Log,
	})
	if err := meters.Register(alerter.Metrics()); err != nil {
		return nil, nil, fmt.Errorf("register the metrics of alerts: %w", err)
	}
	loop := func(reports status.Overview, backups *volumes.Service) service {
		reports.Diagnoses = reports.Diagnoses.Unattended()
		report := func(ctx context.Context, withLogs bool) *holtapi.Overview {
			return reports.Report(ctx, status.Detail{Complete: true, WithLogs: withLogs, BackupOutput: backups.CommandOutput})
		}
		return func(ctx context.Context) {
			defer self.Close()
			alerter.Run(ctx, report)
		}
	}
	return alerter, loop, nil
}
