package deviceplugin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// callTimeout bounds each call. It is the kubelet's timeout of PreStartContainer.
	callTimeout = 30 * time.Second
	// connectTimeout is how long a plugin may take to listen after it has registered.
	connectTimeout = 10 * time.Second
)

// plugin is one connected plugin.
type plugin struct {
	resource   corev1.ResourceName
	socket     string
	client     *grpc.Client
	options    options
	disconnect context.CancelFunc
	// devices is nil before the first list. Each list replaces the map. Guarded by Manager.mu.
	devices map[string]listedDevice
}

func (p *plugin) call(ctx context.Context, method string, request, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := p.client.Call(ctx, service+method, request, answer); err != nil {
		return fmt.Errorf("calling %s on the device plugin for %s: %w", method, p.resource, err)
	}
	return nil
}

// serve removes the old sockets and serves kubelet.sock. A plugin registers again when it sees its own socket disappear or
// kubelet.sock appear.
func (m *Manager) serve(ctx context.Context) error {
	entries, err := os.ReadDir(m.cfg.Dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Type() != fs.ModeSocket {
			continue
		}
		if err := os.Remove(filepath.Join(m.cfg.Dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.cfg.Log.Warn("a device plugin may not notice the agent's restart; restart its pod", "error", err)
		}
	}
	listener, err := grpc.Listen(filepath.Join(m.cfg.Dir, "kubelet.sock"))
	if err != nil {
		return err
	}
	return grpc.Serve(ctx, listener, grpc.Methods{registerMethod: grpc.Unary(func(call context.Context, r *registerRequest) (grpc.Empty, error) {
		err := m.connect(call, ctx, r.Resource, filepath.Join(m.cfg.Dir, r.Endpoint), []string{r.Version})
		if err == nil {
			return grpc.Empty{}, nil
		}
		m.cfg.Log.Warn("a device plugin cannot be registered", "error", err)
		return grpc.Empty{}, grpc.Errorf(grpc.Unknown, "%v", err) // not the status of a call to the plugin
	})})
}

// Register implements plugins.Handler, for plugins that register through plugins_registry instead of kubelet.sock.
func (m *Manager) Register(ctx context.Context, p plugins.Plugin) error {
	return m.connect(ctx, ctx, corev1.ResourceName(p.Name), p.Endpoint, p.Versions)
}

// Deregister implements plugins.Handler. The end of Register's context has disconnected the plugin.
func (*Manager) Deregister(context.Context, plugins.Plugin) {}

// connect asks a plugin for its options. Then it follows the plugin's devices until the stream or lifetime ends. It does
// that in a goroutine, which closes the client when it is done. If connect fails, it closes the client itself.
func (m *Manager) connect(ctx, lifetime context.Context, name corev1.ResourceName, socket string, versions []string) error {
	if !slices.Contains(versions, apiVersion) {
		return fmt.Errorf("the plugin for %s supports versions %q, but the node supports only %s", name, versions, apiVersion)
	}
	if !podrules.IsExtendedResource(name) {
		return fmt.Errorf("the resource name %q is invalid: use a name such as example.com/gpu", name)
	}
	lifetime, disconnect := context.WithCancel(lifetime)
	// Dial cannot fail, because the client connects only at its first call.
	p := &plugin{resource: name, socket: socket, client: grpc.Dial(socket), disconnect: disconnect}
	err := p.readOptions(ctx)
	if err == nil {
		err = m.add(lifetime, p)
	}
	if err != nil {
		disconnect()
		p.client.Close()
	}
	return err
}

// readOptions asks the plugin for its options. It retries until connectTimeout while the plugin does not answer. An error
// that the plugin itself returns is final.
func (p *plugin) readOptions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	for {
		err := p.call(ctx, "GetDevicePluginOptions", grpc.Empty{}, &p.options)
		if err == nil {
			return nil
		}
		if grpc.StatusOf(err).Answered || !sleep.For(ctx, 100*time.Millisecond) {
			return fmt.Errorf("failed to get device plugin options: %w", err)
		}
	}
}

// add starts to follow a plugin. It takes the place and the devices of an earlier plugin at the same socket. If the
// checkpoint cannot be saved, the plugin is not added, and an earlier one stays connected.
func (m *Manager) add(ctx context.Context, p *plugin) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return errors.New("the agent is stopping")
	}
	r := m.state.Resources[p.resource]
	if r == nil {
		r = newResource()
		m.state.Resources[p.resource] = r
	}
	if err := m.file.Save(); err != nil {
		return err
	}
	for _, earlier := range r.plugins {
		if earlier.socket == p.socket {
			p.devices = earlier.devices
			earlier.disconnect()
		}
	}
	r.plugins = append(r.plugins, p)
	m.streams.Go(func() { m.follow(ctx, r, p) })
	return nil
}

// follow receives a plugin's device lists. When the stream closes, the plugin counts as gone until it registers again. The
// stream's error is only logged.
func (m *Manager) follow(ctx context.Context, r *resource, p *plugin) {
	defer p.client.Close()
	defer p.disconnect()
	m.cfg.Log.Info("a device plugin is connected", "resource", p.resource)
	err := grpc.Stream(ctx, p.client, service+"ListAndWatch", grpc.Empty{}, func(list *deviceList) { m.update(p, list.Devices) })
	if ctx.Err() == nil {
		m.cfg.Log.Warn("a device plugin has disconnected", "resource", p.resource, "error", err)
	}
	m.mu.Lock()
	r.plugins = slices.DeleteFunc(r.plugins, func(other *plugin) bool { return other == p })
	r.lost = time.Now()
	if p.devices != nil {
		r.lostDevices = len(p.devices)
	}
	m.mu.Unlock()
	m.cfg.Changed()
}

func (m *Manager) update(p *plugin, list []listedDevice) {
	devices := make(map[string]listedDevice, len(list))
	for _, d := range list {
		devices[d.ID] = d
	}
	delete(devices, "") // a pod's status cannot name it
	m.mu.Lock()
	same := p.devices != nil && maps.EqualFunc(p.devices, devices, func(a, b listedDevice) bool { return a.Health == b.Health })
	p.devices = devices
	m.mu.Unlock()
	if !same {
		m.cfg.Changed()
	}
}
