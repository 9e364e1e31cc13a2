package waker

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// requestTimeout is short, so that a request that hangs at a dead leader does not keep later ones from being sent.
	requestTimeout = 2 * time.Second
	// settleTime follows each request, because the new mark needs a moment to arrive.
	settleTime = 50 * time.Millisecond
	// surgePause follows the report of a surge. The leader follows the namespace closely for longer, so it misses nothing.
	surgePause = 500 * time.Millisecond
	// failurePause follows a failed request instead, so that many waiting clients flood neither the servers nor the log.
	failurePause = appsleep.WakeInterval / 2
)

// API reaches the servers.
type API interface {
	Do(ctx context.Context, r client.Request, out any) error
}

// Waker sends the requests. Create it with New.
type Waker struct {
	ctx      context.Context
	api      API
	services *servicefeed.Feed
	log      *slog.Logger

	mu      sync.Mutex
	pending map[types.NamespacedName]bool
}

// New returns a Waker whose requests end with ctx.
func New(ctx context.Context, api API, services *servicefeed.Feed, log *slog.Logger) *Waker {
	return &Waker{ctx: ctx, api: api, services: services, log: log, pending: map[types.NamespacedName]bool{}}
}

// Wake sends the request in the background.
func (w *Waker) Wake(request appsleep.WakeRequest) {
	name := types.NamespacedName{Namespace: request.Namespace, Name: request.Service}
	slices := w.services.Get(name).Slices
	switch {
	case request.Surge && len(slices) > 0:
		wholeNamespace := types.NamespacedName{Namespace: request.Namespace}
		w.sendUnlessPending(wholeNamespace, request, surgePause, "cannot report a surge; autoscalers will notice it within 15 s")
	case appsleep.MarkOf(slices).IsAsleep():
		w.sendUnlessPending(name, request, settleTime, "cannot wake an app; will retry while clients are waiting")
	}
}

// sendUnlessPending drops the request if another one with the same key is under way, or has ended less than pause ago.
func (w *Waker) sendUnlessPending(key types.NamespacedName, request appsleep.WakeRequest, pause time.Duration, warning string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pending[key] {
		return
	}
	w.pending[key] = true
	go func() {
		if err := w.send(request); err != nil && w.ctx.Err() == nil {
			w.log.Warn(warning, "service", request.Namespace+"/"+request.Service, "error", err)
			pause = failurePause
		}
		sleep.For(w.ctx, pause)
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.pending, key)
	}()
}

func (w *Waker) send(request appsleep.WakeRequest) error {
	ctx, cancel := context.WithTimeout(w.ctx, requestTimeout)
	defer cancel()
	return w.api.Do(ctx, client.Request{Method: http.MethodPost, Path: appsleep.WakePath, Body: request, Idempotent: true}, nil)
}
