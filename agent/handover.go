package agent

import (
	"context"
	"time"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/linux/fdstore"
)

const (
	// proxyBundle is the name of the proxy's sockets in the store.
	proxyBundle = "proxy"
	// resumeTimeout bounds the wait for a server. Static pods and outside names are served without one.
	resumeTimeout = 15 * time.Second
	// optionalTimeout bounds the further wait for the objects that older servers refuse.
	optionalTimeout = 2 * time.Second
)

// handOverProxy ends the proxy, and stores its sockets for the next agent. Without a next agent they are reset.
func handOverProxy(a *agent) {
	bundle := a.proxy.HandOver()
	defer bundle.Close()
	if err := fdstore.PutBundle(proxyBundle, bundle); err != nil {
		a.Log.Warn("connections to Services cannot be kept for the next agent", "error", err)
	}
}

// inheritProxy returns the sockets of the earlier agent's proxy, or nil.
func inheritProxy(a *agent) (h *proxy.Handover) {
	file := a.inherited[proxyBundle]
	if file == nil {
		return nil
	}
	delete(a.inherited, proxyBundle)
	bundle, err := fdstore.OpenBundle(file)
	if err == nil {
		h, err = proxy.ParseHandover(bundle)
	}
	if err != nil {
		a.Log.Warn("the earlier agent's connections to Services are reset", "error", err)
		return nil
	}
	a.Log.Info("connections to Services are taken over", "tcp", len(h.Conns), "udp", len(h.Sessions))
	return h
}

// resumeProxy serves the clients that have waited since the earlier agent stopped, once all routes are known.
func resumeProxy(ctx context.Context, a *agent, required, optional []<-chan struct{}) {
	await := func(limit time.Duration, all []<-chan struct{}) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		client.AwaitAll(ctx, all...)
	}
	await(resumeTimeout, required)
	await(optionalTimeout, optional)
	if ctx.Err() != nil {
		return
	}
	a.proxy.Resume()
	if err := a.network.TakeOver(); err != nil {
		a.Log.Error("the rules of Services could not be written; it is tried again", "error", err)
	}
}
