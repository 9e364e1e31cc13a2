//go:build linux && cgo

package supervisor

import (
	"os"
	"path/filepath"
	"sync"

	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/specconv"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// engine runs the processes of one container. It is either libcontainer or an external OCI runtime.
type engine interface {
	// Start forks a process: either the first one, which then waits for Exec, or an exec'd one.
	Start(*libcontainer.Process) (process, error)
	// Exec lets the first process run its command.
	Exec() error
	// Signal sends a signal to the first process.
	Signal(os.Signal) error
	// Destroy removes the state of a container whose processes have exited.
	Destroy() error
}

// process is a process that an engine has started. Wait is called once, and its error may only mean a nonzero exit code.
type process interface {
	Pid() (int, error)
	Signal(os.Signal) error
	Wait() (*os.ProcessState, error)
}

// updater is an engine that can change the resources of a running container.
type updater interface {
	Update(*specs.LinuxResources) error
}

// newEngine is called on the thread that forks containers. If it returns an engine along with an error, the caller must
// still destroy that engine.
func newEngine(s *Supervisor, id string, spec *specs.Spec) (engine, error) {
	if s.pod.Runtime != "" {
		return newExternal(s, id, spec)
	}
	config, err := specconv.CreateLibcontainerConfig(&specconv.CreateOpts{CgroupName: id, Spec: spec})
	if err != nil {
		return nil, err
	}
	hooks, err := takeHooks(s, id, spec, config)
	if err != nil {
		return nil, err
	}
	c, err := libcontainer.Create(filepath.Join(s.dir, protocol.RuntimeIn), id, config)
	if err != nil {
		return nil, err
	}
	builtin := native{c, &sync.RWMutex{}}
	if hooks != nil {
		return hooked{builtin, hooks}, nil
	}
	return builtin, nil
}

// native is the built-in engine, which uses libcontainer.
type native struct {
	container *libcontainer.Container
	// updating is held during Update, because no process can be started with the configuration that it sets temporarily.
	updating *sync.RWMutex
}

// Start implements engine. A start that fails halfway may leave a process behind, which the caller must kill and wait for.
func (n native) Start(p *libcontainer.Process) (process, error) {
	n.updating.RLock()
	defer n.updating.RUnlock()
	return p, n.container.Start(p)
}

func (n native) Exec() error                   { return n.container.Exec() }
func (n native) Signal(signal os.Signal) error { return n.container.Signal(signal) }
func (n native) Destroy() error                { return n.container.Destroy() }

// Update implements updater.
func (n native) Update(to *specs.LinuxResources) error {
	config := n.container.Config()
	group := *config.Cgroups
	resources := *config.Cgroups.Resources
	setResources(&resources, to)
	group.Resources = &resources
	config.Cgroups = &group
	n.updating.Lock()
	defer n.updating.Unlock()
	resources.SkipDevices = true // leave the device rules unchanged
	err := n.container.Set(config)
	resources.SkipDevices = false // the container keeps this configuration, and cannot start processes with SkipDevices
	return err
}
