package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// Version is the protocol version of this build.
const Version = "1"

// A shim writes Ready to the descriptor ReadyFD once it has started, or else the error that stopped it.
const (
	ReadyFD = 3
	Ready   = "ready"
)

// Names inside a pod's directory, shared by shim and client.
const (
	SocketName  = "shim.sock"
	PodFile     = "pod.json"   // the Pod, written by the client before the shim starts
	LogFile     = "shim.log"   // the shim's own log
	NamespaceIn = "ns"         // holds the pinned namespaces net and user, and links to ipc and uts
	RuntimeIn   = "runtime"    // libcontainer's state
	LockName    = "shim.lock"  // locked while a shim serves the directory; holds its PID
	StdinIn     = "stdin"      // named pipes to standard inputs
	RecordsIn   = "containers" // one durable ContainerStatus per container
	// HelperGroup is a cgroup below Pod.CgroupParent. It holds the pause, and the shim of a pod without a ShimCgroup.
	HelperGroup = "shim"
)

// EndEarly is how long before Pod.Until the shim kills the containers itself, and records their exits.
const EndEarly = time.Second

// MaxPause is the longest limit that OpPause accepts.
const MaxPause = time.Minute

// Pod describes the sandbox that a pod's containers share.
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
	// Resources limits the combined CPU, memory and processes of all containers. Nil means no limits.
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
	// Until is when the pod is killed unless OpRenew extends it. It is measured from boot, including time spent suspended.
	// Zero means never.
	Until time.Duration `json:"until,omitempty"`
	// Runtime is the path of an OCI runtime that runs the containers. Empty means the shim's built-in runtime.
	Runtime string `json:"runtime,omitempty"`
	// Users is the range of host IDs that the pod's user and group IDs map to, starting with its root. Nil means that the
	// pod has no user namespace. It cannot be combined with any of the host's namespaces.
	Users *Users `json:"users,omitempty"`
}

// GroupOfShim returns the path of the cgroup that the shim runs in.
func (p Pod) GroupOfShim() string {
	return cmp.Or(p.ShimCgroup, filepath.Join(p.CgroupParent, HelperGroup))
}

// Users is a range of user and group IDs.
type Users struct {
	First uint32 `json:"first"`
	Count uint32 `json:"count"`
}

// Validate checks the pod's fields.
func (p Pod) Validate() error {
	if p.UID == "" {
		return errors.New("pod: uid is empty")
	}
	if !validCgroup(p.CgroupParent) {
		return fmt.Errorf("pod: cgroupParent %q must be absolute, clean and below the root", p.CgroupParent)
	}
	if !validCgroup(p.GroupOfShim()) {
		return fmt.Errorf("pod: shimCgroup %q must be absolute, clean and below the root", p.ShimCgroup)
	}
	if p.Runtime != "" && !filepath.IsAbs(p.Runtime) {
		return fmt.Errorf("pod: the path of runtime %q is not absolute", p.Runtime)
	}
	if p.Users != nil && (p.HostNetwork || p.HostIPC || p.HostPID) {
		return errors.New("pod: a user namespace cannot be combined with hostNetwork, hostIPC or hostPID")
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
	// LogMaxSize is the size in bytes at which the log is rotated; see package crilog. 0 disables rotation.
	LogMaxSize int64 `json:"logMaxSize,omitempty"`
	// Stdin keeps the standard input open; otherwise it is empty.
	Stdin bool `json:"stdin,omitempty"`
	// StdinOnce closes the standard input when the first attached client that sends input closes it or disconnects.
	StdinOnce bool `json:"stdinOnce,omitempty"`
	// TTY gives the process a terminal; all output is then stdout.
	TTY bool `json:"tty,omitempty"`
	// Target is the ID of a running container whose PID namespace this one
	// joins; empty for the usual one.
	Target string `json:"target,omitempty"`
}

// Validate checks the container's fields.
func (c Container) Validate() error {
	switch {
	case !validID(c.ID):
		return fmt.Errorf("container: id %q may contain only letters, digits and the characters \"_+-.\"", c.ID)
	case c.ID == HelperGroup:
		return fmt.Errorf("container: id %q is reserved for the shim's own cgroup", c.ID)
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

// Status is a stage in a container's life cycle. It only moves forward.
type Status string

// The stages of a container's life cycle.
const (
	Created Status = "created" // set up, but its command has not started
	Running Status = "running"
	Exited  Status = "exited"
)

// ContainerStatus is what the shim knows about one container.
type ContainerStatus struct {
	ID     string `json:"id"`
	PID    int    `json:"pid,omitempty"` // of the first process; kept after it exits
	Status Status `json:"status"`
	// CreatedAt, StartedAt and FinishedAt are set when the step happens, and
	// never change afterwards.
	CreatedAt  time.Time `json:"createdAt"`
	StartedAt  time.Time `json:"startedAt,omitzero"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	// ExitCode is 128+Signal for a process that a signal killed.
	ExitCode int `json:"exitCode"`
	Signal   int `json:"signal,omitempty"`
	// OOMKilled reports that the kernel killed one of the container's processes because it ran out of memory.
	OOMKilled bool `json:"oomKilled,omitempty"`
	// Error describes a failure in the shim, such as lost log output.
	Error string `json:"error,omitempty"`
}

// State is the full state of a shim.
type State struct {
	PodUID      string `json:"podUID"`
	ShimPID     int    `json:"shimPID"`
	ShimVersion string `json:"shimVersion"`
	// CanPause means that the shim accepts OpPause. It is false for shims of v0.3.0 and earlier.
	CanPause bool `json:"canPause,omitempty"`
	// Containers are in the order of their creation.
	Containers []ContainerStatus `json:"containers"`
}

// Op is what a Request asks for.
type Op string

// The operations. All except OpExec and OpPause are idempotent.
const (
	OpCreate   Op = "create"
	OpStart    Op = "start"
	OpSignal   Op = "signal"
	OpUpdate   Op = "update"
	OpRemove   Op = "remove"
	OpState    Op = "state"
	OpWatch    Op = "watch"
	OpExec     Op = "exec" // each request starts a new process
	OpAttach   Op = "attach"
	OpRenew    Op = "renew"
	OpPause    Op = "pause"
	OpResume   Op = "resume" // only as the second message on the connection of an OpPause
	OpShutdown Op = "shutdown"
)

// Request is the first message on a connection.
type Request struct {
	Op        Op         `json:"op"`
	Container *Container `json:"container,omitempty"` // OpCreate
	ID        string     `json:"id,omitempty"`        // OpStart, OpSignal, OpUpdate (empty: the pod), OpRemove, OpExec, OpAttach
	Exec      *Exec      `json:"exec,omitempty"`      // OpExec
	// Resources holds the new CPU and memory resources of a container or the pod (OpUpdate). Unset fields keep their
	// values, and -1 means no limit.
	Resources *specs.LinuxResources `json:"resources,omitempty"`
	Signal    int                   `json:"signal,omitempty"` // OpSignal
	Until     time.Duration         `json:"until,omitempty"`  // OpRenew; as in Pod
	Limit     time.Duration         `json:"limit,omitempty"`  // OpPause; counts from the request
	// Replay asks OpAttach for the earlier output from these offsets on. Only a container with StdinOnce keeps
	// output, and only for its first peer.
	Replay *Offsets `json:"replay,omitempty"`
}

// Response is the shim's reply to a Request.
type Response struct {
	Error *Error `json:"error,omitempty"`
	State *State `json:"state,omitempty"` // OpState
}

// Code sorts errors by what the caller can do about them.
type Code string

// The codes.
const (
	CodeInvalid  Code = "invalid"  // the request is invalid; do not retry it
	CodeNotFound Code = "notFound" // no such container
	CodeState    Code = "state"    // the container is in the wrong state
	CodeRuntime  Code = "runtime"  // the container could not be created or started
	CodeExpired  Code = "expired"  // a pause has reached its limit
	CodeInternal Code = "internal" // the shim itself failed
)

// Error is a failed operation. Message carries the runtime's own message.
type Error struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an Error with a formatted message.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}
