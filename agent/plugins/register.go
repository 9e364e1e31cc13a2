package plugins

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
)

// Plugin is what a plugin reports about itself (PluginInfo in k8s.io/kubelet/pkg/apis/pluginregistration/v1).
type Plugin struct {
	Type string `proto:"1"`
	Name string `proto:"2"`
	// Endpoint is the socket of the plugin's service. A Handler gets its real path on this machine.
	Endpoint string   `proto:"3"`
	Versions []string `proto:"4"`
}

// Handler takes the plugins of one type. Calls for different sockets run concurrently, also for the same name.
type Handler interface {
	// Register validates a plugin and starts to use it. Any error is passed on to the plugin. ctx is canceled when the
	// socket is removed or the agent stops.
	Register(ctx context.Context, p Plugin) error
	// Deregister follows each successful Register, unless the agent stops first. ctx ends when the agent stops.
	Deregister(ctx context.Context, p Plugin)
}

type registrationStatus struct {
	Registered bool   `proto:"1"`
	Error      string `proto:"2"`
}

const (
	service     = "/pluginregistration.Registration/"
	callTimeout = 10 * time.Second
)

// A socket appears just before its plugin listens, so the first retry comes soon.
var registerBackoff = backoff.Policy{First: 20 * time.Millisecond, Max: 30 * time.Second}

// follow registers the plugin behind a socket, retrying until it succeeds. It deregisters the plugin when present is
// canceled, which means that the socket is gone.
func (w Watcher) follow(ctx, present context.Context, socket string) {
	lastLogged := ""
	for delay := registerBackoff.First; present.Err() == nil; delay = registerBackoff.Next(delay) {
		p, err := w.register(ctx, present, socket)
		if err == nil {
			w.Log.Info("a plugin is registered", "type", p.Type, "name", p.Name)
			<-present.Done()
			if ctx.Err() == nil {
				w.Log.Info("a plugin has removed its socket", "type", p.Type, "name", p.Name)
				w.Handlers[p.Type].Deregister(ctx, p)
			}
			return
		}
		if delay > time.Second && err.Error() != lastLogged && present.Err() == nil {
			lastLogged = err.Error()
			w.Log.Warn("a plugin cannot be registered; see the logs of its pod", "socket", socket, "error", err)
		}
		sleep.For(present, delay)
	}
}

// register asks a plugin who it is, passes it to the handler of its type, and tells it the outcome.
func (w Watcher) register(ctx, present context.Context, socket string) (p Plugin, err error) {
	// Dial cannot fail, because the client connects only at its first call.
	client := grpc.Dial(socket)
	defer client.Close()
	call := func(method string, request, answer any) error {
		ctx, cancel := context.WithTimeout(present, callTimeout)
		defer cancel()
		if err := client.Call(ctx, service+method, request, answer); err != nil {
			return fmt.Errorf("%s: %w", method, err)
		}
		return nil
	}
	if err := call("GetInfo", grpc.Empty{}, &p); err != nil {
		return p, err
	}
	if p.Endpoint != "" {
		p.Endpoint = w.OnMachine(p.Endpoint)
	}
	p.Endpoint = cmp.Or(p.Endpoint, socket)
	handler, ok := w.Handlers[p.Type]
	if !ok {
		err = fmt.Errorf("the agent does not support plugins of type %q", p.Type)
	} else {
		err = handler.Register(present, p)
	}
	if err != nil {
		return p, errors.Join(err, call("NotifyRegistrationStatus", registrationStatus{Error: err.Error()}, new(grpc.Empty)))
	}
	err = call("NotifyRegistrationStatus", registrationStatus{Registered: true}, new(grpc.Empty))
	// The plugin has not learned that it is registered, so undo the registration, unless the agent is stopping.
	if err != nil && ctx.Err() == nil {
		handler.Deregister(ctx, p)
	}
	return p, err
}
