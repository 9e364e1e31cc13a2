package dra

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// callTimeout is the same as the kubelet's.
	callTimeout    = 45 * time.Second
	reconnectDelay = time.Second
)

// endpoint is one socket of a driver. During a rolling update a driver has two.
type endpoint struct {
	driver, socket string
	service        string // claimsV1 or claimsV1beta1
	client         *grpc.Client
	disconnect     context.CancelFunc

	connected bool                      // guarded by Manager.mu
	health    map[deviceID]deviceHealth // guarded by Manager.mu
	expiry    *time.Timer               // of the next report in health; guarded by Manager.mu
}

// firstOf returns the first of the supported services that a driver offers, or "" if there is none.
func firstOf(offered []string, supported ...string) string {
	if i := slices.IndexFunc(supported, func(s string) bool { return slices.Contains(offered, s) }); i >= 0 {
		return supported[i]
	}
	return ""
}

// Register implements plugins.Handler.
func (m *Manager) Register(ctx context.Context, p plugins.Plugin) error {
	service := firstOf(p.Versions, claimsV1, claimsV1beta1)
	if service == "" {
		return fmt.Errorf("none of services supported by the plugin (%q) are supported by the node (%s, %s)", p.Versions, claimsV1, claimsV1beta1)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.stopped:
		return errors.New("the agent is stopping")
	case p.Name == "":
		return errors.New("the DRA driver has no name")
	case m.indexOf(p) >= 0:
		return fmt.Errorf("endpoint %s already registered for DRA driver plugin %s", p.Endpoint, p.Name)
	}
	ctx, disconnect := context.WithCancel(ctx)
	e := &endpoint{driver: p.Name, socket: p.Endpoint, service: service, client: grpc.Dial(p.Endpoint), disconnect: disconnect}
	m.endpoints = append(m.endpoints, e)
	m.planWipe(e.driver)
	m.watchers.Go(func() { m.watchConnection(ctx, e) })
	if health := firstOf(p.Versions, healthV1, healthV1alpha1); health != "" {
		m.watchers.Go(func() { m.watchHealth(ctx, e, health) })
	}
	return nil
}

// Deregister implements plugins.Handler.
func (m *Manager) Deregister(_ context.Context, p plugins.Plugin) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := m.indexOf(p); i >= 0 {
		m.endpoints[i].disconnect()
		m.endpoints = slices.Delete(m.endpoints, i, i+1)
		m.planWipe(p.Name)
	}
}

// indexOf must be called with m.mu held.
func (m *Manager) indexOf(p plugins.Plugin) int {
	return slices.IndexFunc(m.endpoints, func(e *endpoint) bool { return e.driver == p.Name && e.socket == p.Endpoint })
}

// endpointOf returns the newest connected endpoint of a driver, or else its newest, or else nil. m.mu is held.
func (m *Manager) endpointOf(driver string) (found *endpoint) {
	for _, e := range m.endpoints {
		if e.driver == driver && (found == nil || e.connected || !found.connected) {
			found = e
		}
	}
	return found
}

func notRegistered(driver string) error {
	return fmt.Errorf("DRA driver %s is not registered; check its pod on this node", driver)
}

// watchConnection keeps an idle connection to the driver, because a driver that crashes leaves its sockets behind. It
// retries a failed connection silently until ctx is canceled.
func (m *Manager) watchConnection(ctx context.Context, e *endpoint) {
	defer e.client.Close()
	transport := e.client.Transport.Clone()
	transport.IdleConnTimeout = 0
	for ok := true; ok; ok = sleep.For(ctx, reconnectDelay) {
		conn, err := transport.NewClientConn(ctx, "http", "localhost:80")
		if err != nil {
			continue
		}
		broken := make(chan struct{})
		report := sync.OnceFunc(func() { close(broken) })
		conn.SetStateHook(func(conn *http.ClientConn) {
			if conn.Err() != nil {
				report()
			}
		})
		m.setConnected(e, true)
		m.cfg.Changed()
		select {
		case <-broken:
		case <-ctx.Done():
		}
		_ = conn.Close() // the connection carried no request
		m.setConnected(e, false)
	}
}

func (m *Manager) setConnected(e *endpoint, connected bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e.connected = connected
	m.planWipe(e.driver)
}

// result is a driver's answer for one claim.
type result interface{ failure() string }

// call sends claims to a driver. It returns the results of the claims that succeeded, and the errors of the others.
func call[R result](ctx context.Context, m *Manager, driver, method string, claims []*claim) (map[*claim]R, error) {
	m.mu.Lock()
	e := m.endpointOf(driver)
	m.mu.Unlock()
	if e == nil {
		return nil, notRegistered(driver)
	}
	var request claimsRequest
	for _, c := range claims {
		request.Claims = append(request.Claims, c.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var answer claimsAnswer[R]
	if err := e.client.Call(ctx, servicePrefix+e.service+"/"+method, request, &answer); err != nil {
		return nil, fmt.Errorf("call %s on DRA driver %s: %w", method, driver, err)
	}
	results := map[*claim]R{}
	var errs error
	for _, c := range claims {
		r, ok := answer.Claims[string(c.ID.UID)]
		switch {
		case !ok:
			errs = errors.Join(errs, fmt.Errorf("the %s response from DRA driver %s skipped ResourceClaim %s", method, driver, c.ID.Name))
		case r.failure() != "":
			errs = errors.Join(errs, fmt.Errorf("%s failed for ResourceClaim %s: %s", method, c.ID.Name, r.failure()))
		default:
			results[c] = r
		}
	}
	return results, errs
}
