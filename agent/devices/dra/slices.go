package dra

import (
	"context"
	"math"
	"net/http"
	"net/url"
	"time"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sleep"
)

// wipeDelay is how long a driver may be away and keep its ResourceSlices. It is the kubelet's.
const wipeDelay = 30 * time.Second

// planWipe sets the time at which the slices of an absent driver are deleted, or cancels that. m.mu is held.
func (m *Manager) planWipe(driver string) {
	if e := m.endpointOf(driver); e != nil && e.connected {
		delete(m.wipes, driver)
	} else if m.wipes[driver].IsZero() {
		m.wipes[driver] = time.Now().Add(wipeDelay)
		select {
		case m.wipeDue <- struct{}{}:
		default:
		}
	}
}

// wipeSlices deletes the slices of absent drivers until ctx is canceled, so that the scheduler sends no pod for their devices.
func (m *Manager) wipeSlices(ctx context.Context) {
	for {
		// Any error is retried silently after wipeDelay.
		err := m.findPublishers(ctx)
		if err == nil || !sleep.For(ctx, wipeDelay) {
			break
		}
	}
	for ctx.Err() == nil {
		driver, wait := m.nextWipe()
		if wait > 0 {
			sleep.OrWake(ctx, wait, m.wipeDue)
			continue
		}
		err := m.request(ctx, http.MethodDelete, fields.Set{resourcev1.ResourceSliceSelectorDriver: driver}, nil)
		if err == nil {
			m.cfg.Log.Info("deleted the ResourceSlices of an absent DRA driver", "driver", driver)
		} else if ctx.Err() == nil {
			m.cfg.Log.Warn("cannot delete the ResourceSlices of an absent DRA driver; will retry", "driver", driver, "error", err)
			m.mu.Lock()
			m.planWipe(driver)
			m.mu.Unlock()
		}
	}
}

// nextWipe removes and returns a driver whose slices are due to be deleted. If there is none, it returns how long to wait.
func (m *Manager) nextWipe() (driver string, wait time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	wait = math.MaxInt64
	for driver, due := range m.wipes {
		wait = min(wait, time.Until(due))
		if wait <= 0 {
			delete(m.wipes, driver)
			return driver, 0
		}
	}
	return "", wait
}

// findPublishers plans a wipe for each driver that has slices at the agent's start. The kubelet deletes them at once, which
// would take all devices from the scheduler at each upgrade.
func (m *Manager) findPublishers(ctx context.Context) error {
	var list struct {
		Items []struct{ Spec struct{ Driver string } }
	}
	if err := m.request(ctx, http.MethodGet, fields.Set{}, &list); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, slice := range list.Items {
		m.planWipe(slice.Spec.Driver)
	}
	return nil
}

// request lists or deletes the slices of this node that match the selector.
func (m *Manager) request(ctx context.Context, method string, selector fields.Set, out any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	selector[resourcev1.ResourceSliceSelectorNodeName] = m.cfg.Node
	return m.cfg.API.Do(ctx, client.Request{Method: method, Query: url.Values{"fieldSelector": {selector.String()}}.Encode(),
		Path: client.Path(resourcev1.SchemeGroupVersion.WithResource("resourceslices"), "", "", "")}, out)
}
