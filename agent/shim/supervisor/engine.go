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

// engine makes the processes of one container: libcontainer, or a program that has the command line of OCI runtimes.
type engine interface {
	// Start forks a process: the first, which then waits for Exec, or a further one.
	Start(*libcontainer.Process) (process, error)
	// Exec lets the first process begin its command.
	Exec() error
	// Signal reaches the first process.
	Signal(os.Signal) error
	// Destroy removes what is kept of a container whose processes have ended.
	Destroy() error
}

// process is one that an engine has started. Wait is called once; its error may be no more than the exit code.
type process interface {
	Pid() (int, error)
	Signal(os.Signal) error
	Wait() (*os.ProcessState, error)
}

// updater is an engine that can change what a running container may use.
type updater interface {
	Update(*specs.LinuxResources) error
}

// newEngine is called on the thread that forks containers.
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
	library := native{c, &sync.RWMutex{}}
	if hooks != nil {
		return hooked{library, hooks}, nil
	}
	return library, nil
}

// native is the library.
type native struct {
	container *libcontainer.Container
	// updating is held while the container's configuration is one that no process can be started with.
	updating *sync.RWMutex
}

// Start implements engine. Of a start that fails half-way the process may be left, to be killed and waited for.
func (n native) Start(p *libcontainer.Process) (process, error) {
	n.updating.RLock()
	defer n.updating.RUnlock()
	return p, n.container.Start(p)
}

func (n native) Exec() error                   { return n.container.Exec() }
func (n native) Signal(signal os.Signal) error { return n.container.Signal(signal) }
func (n native) Destroy() error                { return n.container.Destroy() }

func (n native) Update(to *specs.LinuxResources) error {
	config := n.container.Config()
	group := *config.Cgroups
	resources := *config.Cgroups.Resources
	setResources(&resources, to)
	group.Resources = &resources
	config.Cgroups = &group
	n.updating.Lock()
	defer n.updating.Unlock()
	resources.SkipDevices = true // they stay as they are
	err := n.container.Set(config)
	resources.SkipDevices = false // the container keeps what it was given, and starts nothing with this
	return err
}
