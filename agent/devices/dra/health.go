package dra

import (
	"context"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/sleep"
)

// These values are the same as the kubelet's.
const (
	// healthTimeout is how long a report is valid, unless it specifies its own timeout.
	healthTimeout    = 30 * time.Second
	healthRetryDelay = 5 * time.Second
	// maxReported bounds the devices of one endpoint whose health is kept.
	maxReported = 16384
)

// deviceHealth is a driver's last report about a device.
type deviceHealth struct {
	status  corev1.ResourceHealthStatus
	message string
	until   time.Time
}

// healthOf returns the report of a driver's newest endpoint that has one. m.mu is held.
func (m *Manager) healthOf(driver string, id deviceID) deviceHealth {
	for _, e := range slices.Backward(m.endpoints) {
		if health, ok := e.health[id]; ok && e.driver == driver {
			return health
		}
	}
	return deviceHealth{status: corev1.ResourceHealthStatusUnknown}
}

// watchHealth follows an endpoint's reports until ctx is canceled. They count only while their stream lasts. It opens the
// stream again after any error, unless the driver does not implement it.
func (m *Manager) watchHealth(ctx context.Context, e *endpoint, service string) {
	defer e.client.Close()
	for ok := true; ok; ok = sleep.For(ctx, healthRetryDelay) {
		err := grpc.Stream(ctx, e.client, "/"+service+"/NodeWatchResources", grpc.Empty{}, func(list *healthList) { m.updateHealth(e, list.Devices) })
		m.mu.Lock()
		reported := len(e.health) > 0
		e.health = nil
		m.mu.Unlock()
		if reported {
			m.cfg.Log.Info("a DRA driver has stopped reporting health", "driver", e.driver, "error", err)
			m.cfg.Changed()
		}
		if grpc.StatusOf(err).Code == grpc.Unimplemented {
			return
		}
	}
}

// updateHealth adds reports, drops those that have expired, and sets the timer to the next expiry.
func (m *Manager) updateHealth(e *endpoint, reports []healthReport) {
	m.mu.Lock()
	now := time.Now()
	changed := false
	if e.health == nil {
		e.health = map[deviceID]deviceHealth{}
	}
	for _, r := range reports {
		if was, known := e.health[r.Device]; known || len(e.health) < maxReported {
			health := r.at(now)
			e.health[r.Device] = health
			if health.status != was.status || health.message != was.message {
				changed = true
			}
		}
	}
	var next time.Time
	for id, health := range e.health {
		if !health.until.After(now) {
			delete(e.health, id)
			changed = true
		} else if next.IsZero() || health.until.Before(next) {
			next = health.until
		}
	}
	if e.expiry != nil {
		e.expiry.Stop()
	}
	if !next.IsZero() {
		e.expiry = time.AfterFunc(next.Sub(now), func() { m.updateHealth(e, nil) })
	}
	m.mu.Unlock()
	if changed {
		m.cfg.Changed()
	}
}

// at converts a report that arrived at the time now. It shortens the message to a length that the API accepts.
func (r healthReport) at(now time.Time) deviceHealth {
	health := deviceHealth{corev1.ResourceHealthStatusUnknown, r.Message, now.Add(healthTimeout)}
	switch r.Health {
	case healthy:
		health.status = corev1.ResourceHealthStatusHealthy
	case unhealthy:
		health.status = corev1.ResourceHealthStatusUnhealthy
	}
	if r.TimeoutSeconds > 0 {
		health.until = now.Add(time.Duration(min(r.TimeoutSeconds, math.MaxInt32)) * time.Second)
	}
	health.message = plaintext.Clip(r.Message, corev1.ResourceHealthMessageMaxLength, "...")
	return health
}
