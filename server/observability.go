package server

import (
	"context"
	"errors"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/metrics"
)

// pathMetrics is where Prometheus reads.
const pathMetrics = "/metrics"

// observability holds a server's metrics and audit log.
type observability struct {
	metrics *metrics.Set
	audit   *audit.Log // nil if none is kept
}

// openObservability creates the metrics and opens the audit log, if one is configured.
func openObservability(c *Config) (*observability, error) {
	o := &observability{metrics: metrics.New(c.Version)}
	if c.AuditLog.Path == "" {
		return o, nil
	}
	policy, err := audit.Default(), error(nil)
	if c.AuditPolicyFile != "" {
		policy, err = audit.Load(c.AuditPolicyFile)
	}
	if err == nil {
		o.audit, err = audit.Open(policy, c.AuditLog, c.Log)
	}
	return o, err
}

// auditor is the audit log as the API takes it: nil if there is none.
func (o *observability) auditor() api.Auditor {
	if o.audit == nil {
		return nil
	}
	return o.audit
}

// register adds the collectors that read the state and the load at each scrape.
func (o *observability) register(state *metrics.State, load func() api.Load) error {
	l := metrics.Load{API: load}
	if o.audit != nil {
		l.Audit = o.audit.Stats
	}
	return errors.Join(o.metrics.Register(state), o.metrics.Register(l))
}

func (o *observability) close() error {
	if o.audit == nil {
		return nil
	}
	return o.audit.Close()
}

// timed counts how long proposals of the API take.
type timed struct {
	replicated
	metrics *metrics.Set
}

// Propose proposes and counts.
func (t timed) Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error) {
	began := time.Now()
	results, err := t.replicated.Propose(ctx, ops)
	t.metrics.Committed(time.Since(began))
	return results, err
}
