package alerts

import (
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/monitoring/alerts/notify"
)

// describe returns the settings without their URLs.
func (s *Service) describe(current *settings) holtapi.AlertSettings {
	out := holtapi.AlertSettings{Cluster: s.clusterName(current), Receivers: []holtapi.AlertReceiver{}, Silences: activeSilences(current)}
	for _, r := range current.Receivers {
		out.Receivers = append(out.Receivers, s.describeReceiver(r))
	}
	if current.Heartbeat != "" {
		out.Heartbeat = &holtapi.AlertReceiver{Name: holtapi.HeartbeatName, Kind: holtapi.HeartbeatName}
		if target, err := notify.ParseHeartbeat(current.Heartbeat); err == nil {
			out.Heartbeat.Host = target.Host()
		}
		s.addFailure(out.Heartbeat, holtapi.HeartbeatName)
	}
	return out
}

func (s *Service) describeReceiver(r receiver) holtapi.AlertReceiver {
	ledger, _ := readLedger(s.cfg.Store.View(), r.ID)
	out := holtapi.AlertReceiver{Name: r.Name, Namespaces: r.Namespaces, Details: r.Details, Open: ledger.Open()}
	if target, err := notify.Parse(r.URL); err == nil {
		out.Kind = string(target.Kind)
		out.Host = target.Host()
	}
	s.addFailure(&out, r.ID)
	return out
}

func (s *Service) addFailure(out *holtapi.AlertReceiver, id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out.Error = s.failures[id].reason
	out.FailingSince = s.failures[id].since
	out.Untried = out.Error == "" && !s.reached[id]
}
