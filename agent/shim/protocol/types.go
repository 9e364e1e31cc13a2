package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// Version of the messages that this build speaks.
const Version = "1"

// A shim is started with a descriptor on which it says Ready, or what keeps it from that.
const (
	ReadyFD = 3
	Ready   = "ready"
)

// Names inside a pod's folder, shared by shim and client.
const (
	SocketName  = "shim.sock"
	PodFile     = "pod.json"   // the Pod, written by the client before the shim starts
	LogFile     = "shim.log"   // the shim's own log
	NamespaceIn = "ns"         // holds the pinned namespaces net and user, and links to ipc and uts
	RuntimeIn   = "runtime"    // libcontainer's state
	LockName    = "shim.lock"  // locked while a shim serves the folder; holds its process number
	StdinIn     = "stdin"      // named pipes to standard inputs
	RecordsIn   = "containers" // one durable ContainerStatus per container
	// HelperGroup is a cgroup below Pod.CgroupParent. It holds the pause, and the shim of a pod without a ShimCgroup.
	HelperGroup = "shim"
)

// EndEarly is how long before Pod.Until the shim kills the containers itself, and records their exits.
const EndEarly = time.Second

// Pod is what the shim must know to make the sandbox that a pod's containers share.
type Pod struct {
	UID       string `json:"uid"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	// Hostname is set in the pod's UTS namespace, unless it is empty.
	Hostname string `json:"hostname,omitempty"`
	// CgroupParent is the pod's cgroup: absolute, clean, below the root.
	CgroupParent string `json:"cgroupParent"`
	// ShimCgroup is the shim's own cgroup, outside of the pod's limits. Empty means HelperGroup, as in older releases.
	ShimCgroup string `json:"shimCgroup,omitempty"`
	// Resources are what all containers may use together: CPU, memory and
	// processes. Nil limits nothing.
	Resources *specs.LinuxResources `json:"resources,omitempty"`
	// Sysctls are set once, in the pod's namespaces. Only namespaced ones are accepted.
	Sysctls map[string]string `json:"sysctls,omitempty"`
	// HostNetwork keeps the network namespace that the shim was started in.
	HostNetwork bool `json:"hostNetwork,omitempty"`
	// HostIPC keeps the IPC namespace that the shim was started in.
	HostIPC bool `json:"hostIPC,omitempty"`
	// HostPID gives containers no PID namespace of their own.
	HostPID bool `json:"hostPID,omitempty"`
	// SharePID gives all containers one PID namespace, unless HostPID.
	SharePID bool `json:"sharePID,omitempty"`
	// Until is when the pod dies unless OpRenew moves it on: a time since the machine was started, sleep included. Zero is
	// never.
	Until time.Duration `json:"until,omitempty"`
	// Runtime is the path of a program that runs the containers, with the command line
	// of OCI runtimes. Empty means the shim itself.
	Runtime string `json:"runtime,omitempty"`
	// Users are the machine's users and groups that the pod's are, from its root on. Nil means the same numbers.
	// It goes with none of the host's namespaces.
	Users *Users `json:"users,omitempty"`
}

// GroupOfShim returns the path of the cgroup that the shim runs in.
func (p Pod) GroupOfShim() string {
	return cmp.Or(p.ShimCgroup, filepath.Join(p.CgroupParent, HelperGroup))
}

// Users is a range of numbers of users, and of groups.
type Users struct {
	First uint32 `json:"first"`
	Count uint32 `json:"count"`
}

// Validate says what is wrong with a pod, or nil.
func (p Pod) Validate() error {
	if p.UID == "" {
		return errors.New("pod: uid is empty")
	}
	if !validCgroup(p.CgroupParent) {
		return fmt.Errorf("pod: cgroupParent %q is not absolute, clean and below the root", p.CgroupParent)
	}
	if !validCgroup(p.GroupOfShim()) {
		return fmt.Errorf("pod: shimCgroup %q is not absolute, clean and below the root", p.ShimCgroup)
	}
	if p.Runtime != "" && !filepath.IsAbs(p.Runtime) {
		return fmt.Errorf("pod: the path of runtime %q is not absolute", p.Runtime)
	}
	if p.Users != nil && (p.HostNetwork || p.HostIPC || p.HostPID) {
		return errors.New("pod: users of its own go with none of the host's namespaces")
	}
	return nil
}

func validCgroup(path string) bool {
	return filepath.IsAbs(path) && filepath.Clean(path) == path && path != "/"
}

// Container is one container to create.
type Container struct {
	// ID is unique in the pod: letters, digits and _ + - . only.
	ID string `json:"id"`
	// Spec is the OCI runtime configuration. The shim itself fills in
	// namespaces, cgroup path, hostname and terminal; what the spec says
	// about those is ignored.
	Spec *specs.Spec `json:"spec"`
	// LogPath is the absolute path of the log, in the CRI format.
	LogPath string `json:"logPath"`
	// LogMaxSize in bytes: a log that has grown to it is rotated, as package
	// crilog says. 0 never rotates.
	LogMaxSize int64 `json:"logMaxSize,omitempty"`
	// Stdin keeps the standard input open; otherwise it is empty.
	Stdin bool `json:"stdin,omitempty"`
	// StdinOnce ends the standard input when the first client that gives input by OpAttach ends it or disconnects.
	StdinOnce bool `json:"stdinOnce,omitempty"`
	// TTY gives the process a terminal; all output is then stdout.
	TTY bool `json:"tty,omitempty"`
	// Target is the ID of a running container whose PID namespace this one
	// joins; empty for the usual one.
	Target string `json:"target,omitempty"`
}

// Validate says what is wrong with a container, or nil.
func (c Container) Validate() error {
	switch {
	case !validID(c.ID):
		return fmt.Errorf("container: id %q: want letters, digits and _ + - . only", c.ID)
	case c.ID == HelperGroup:
		return fmt.Errorf("container: id %q is the name of the shim's own group", c.ID)
	case c.Spec == nil || c.Spec.Root == nil || c.Spec.Process == nil:
		return fmt.Errorf("container %s: spec, spec.root and spec.process are required", c.ID)
	case !filepath.IsAbs(c.Spec.Root.Path):
		return fmt.Errorf("container %s: root path %q is not absolute", c.ID, c.Spec.Root.Path)
	case len(c.Spec.Process.Args) == 0:
		return fmt.Errorf("container %s: no command", c.ID)
	case !filepath.IsAbs(c.Spec.Process.Cwd):
		return fmt.Errorf("container %s: working directory %q is not absolute", c.ID, c.Spec.Process.Cwd)
	case !filepath.IsAbs(c.LogPath):
		return fmt.Errorf("container %s: log path %q is not absolute", c.ID, c.LogPath)
	}
	if err := validateHooks(c.Spec.Hooks); err != nil {
		return fmt.Errorf("container %s: %w", c.ID, err)
	}
	return nil
}

// validID keeps an ID to one harmless path element.
func validID(id string) bool {
	if id == "" || id == "." || id == ".." || len(id) > 128 {
		return false
	}
	for _, r := range id {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
		case r == '_', r == '+', r == '-', r == '.':
		default:
			return false
		}
	}
	return true
}

// Status is where a container is in its life; it only moves forward.
type Status string

// The life of a container.
const (
	Created Status = "created" // set up, its command not yet begun
	Running Status = "running"
	Exited  Status = "exited"
)

// ContainerStatus is what the shim knows about one container.
type ContainerStatus struct {
	ID     string `json:"id"`
	PID    int    `json:"pid,omitempty"` // of the first process; kept after its end
	Status Status `json:"status"`
	// CreatedAt, StartedAt and FinishedAt are set when the step was made, and
	// never change afterwards.
	CreatedAt  time.Time `json:"createdAt"`
	StartedAt  time.Time `json:"startedAt,omitzero"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	// ExitCode is 128+Signal for a process that a signal ended.
	ExitCode int `json:"exitCode"`
	Signal   int `json:"signal,omitempty"`
	// OOMKilled: the kernel killed a process of the container for want of memory.
	OOMKilled bool `json:"oomKilled,omitempty"`
	// Error says what the shim could not find out or do, such as a lost log.
	Error string `json:"error,omitempty"`
}

// State is all that a shim has to say.
type State struct {
	PodUID      string `json:"podUID"`
	ShimPID     int    `json:"shimPID"`
	ShimVersion string `json:"shimVersion"`
	// Containers are in the order of their creation.
	Containers []ContainerStatus `json:"containers"`
}

// Op is what a Request asks for.
type Op string

// The operations. Each may be repeated, but for OpExec.
const (
	OpCreate   Op = "create"
	OpStart    Op = "start"
	OpSignal   Op = "signal"
	OpUpdate   Op = "update"
	OpRemove   Op = "remove"
	OpState    Op = "state"
	OpWatch    Op = "watch"
	OpExec     Op = "exec" // not to be repeated: each time is another process
	OpAttach   Op = "attach"
	OpRenew    Op = "renew"
	OpShutdown Op = "shutdown"
)

// Request is the first message on a connection.
type Request struct {
	Op        Op         `json:"op"`
	Container *Container `json:"container,omitempty"` // OpCreate
	ID        string     `json:"id,omitempty"`        // OpStart, OpSignal, OpUpdate (empty: the pod), OpRemove, OpExec, OpAttach
	Exec      *Exec      `json:"exec,omitempty"`      // OpExec
	// Resources are what a container or the pod may use from now on (OpUpdate):
	// CPU and memory. What is not set stays; -1 is no limit.
	Resources *specs.LinuxResources `json:"resources,omitempty"`
	Signal    int                   `json:"signal,omitempty"` // OpSignal
	Until     time.Duration         `json:"until,omitempty"`  // OpRenew; as in Pod
	// Replay asks OpAttach for the earlier output from these offsets on. Only a container with StdinOnce keeps
	// output, and only for its first peer.
	Replay *Offsets `json:"replay,omitempty"`
}

// Response is the answer to it.
type Response struct {
	Error *Error `json:"error,omitempty"`
	State *State `json:"state,omitempty"` // OpState
}

// Code sorts errors by what the caller can do about them.
type Code string

// The codes.
const (
	CodeInvalid  Code = "invalid"  // the request cannot be right; do not repeat it
	CodeNotFound Code = "notFound" // no such container
	CodeState    Code = "state"    // the container is not in a state for this
	CodeRuntime  Code = "runtime"  // the container could not be made or started
	CodeInternal Code = "internal" // the shim itself failed
)

// Error is a failed operation. Message carries the runtime's own words.
type Error struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return e.Message }

// Errorf makes an Error.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}
