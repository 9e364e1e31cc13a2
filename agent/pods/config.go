package pods

import (
	"context"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/dualstack"
)

// Cluster receives the status and the Events of pods.
type Cluster interface {
	// UpdateStatus writes pod.Status with the pod's resourceVersion as a precondition, and updates pod from the response.
	// It returns the API's errors unchanged, so that apierrors.IsConflict and IsNotFound work on them.
	UpdateStatus(ctx context.Context, pod *corev1.Pod) error
	// Finish deletes the object with grace period 0 and its UID as precondition. For a static pod it needs no server,
	// and may be called repeatedly.
	Finish(ctx context.Context, pod *corev1.Pod) error
	// Record records an Event about the pod; kind is Normal or Warning. It must not block. cause may be empty.
	Record(pod *corev1.Pod, kind, reason, message string, cause problem.Reason)
}

// Sources provides the desired pods and the objects that they refer to. Neither side may modify these objects.
type Sources interface {
	// Pods returns all pods bound to this node, from a cache that holds a whole list before Run is called.
	Pods() []*corev1.Pod
	// Services returns the Services of one namespace.
	Services(namespace string) []*corev1.Service
	volume.Source
}

// Images finds and pulls images.
type Images interface {
	// LookupFor finds an image that is already on the node, if these credentials allow access to it.
	LookupFor(ref string, auth image.Auth) (image.Image, bool)
	Pull(ctx context.Context, ref string, auth image.Auth) (image.Image, error)
}

// Mounter mounts the root file systems of containers, and image volumes.
type Mounter interface {
	Mount(ctx context.Context, img image.Image, dir string, options ...image.MountOption) (rootfs string, err error)
	Unmount(dir string) error
	// MountedIn returns the image that Mount has put in a directory, until Unmount is called.
	MountedIn(dir string) (image.Image, bool)
}

// Links connects pods to the network. All methods are idempotent, and a repeated Attach returns the same addresses.
type Links interface {
	Attach(ctx context.Context, uid, netnsPath string) (dualstack.Addrs, error)
	// Unlink removes the link, but keeps the addresses for the next Attach.
	Unlink(ctx context.Context, uid string) error
	Detach(ctx context.Context, uid string) error
	// Sweep removes the links and addresses of all pods except those in keep.
	Sweep(keep []string) error
}

// Permits grants deadlines to pods that must never run on two nodes at once.
type Permits interface {
	// Await waits until the pod may run, and returns its deadline as a time since boot. Zero means no deadline.
	Await(ctx context.Context, pod *corev1.Pod) (until time.Duration, err error)
}

// NodeSource provides the agent's own Node.
type NodeSource interface {
	// Cached returns the Node without a request. It may be stale, or nil.
	Cached() *corev1.Node
	// Read returns the Node as the API has it now.
	Read(ctx context.Context) (*corev1.Node, error)
}

// Parts are the dependencies of a Manager.
type Parts struct {
	Cluster Cluster
	Sources Sources
	Images  Images
	Mounter Mounter
	Users   oci.Resolver
	Links   Links
	// Certificates is needed only by pods that mount trust bundles or pod certificates.
	Certificates volume.Certificates
	// CSI is needed only by pods with CSI volumes.
	CSI *csi.Node
	// Sized is needed only by pods with volumes that are disk images.
	Sized *sized.Manager
	// RuntimeHandler returns the handler of a RuntimeClass, or the API's error. If it is nil, no class is known.
	RuntimeHandler func(ctx context.Context, class string) (string, error)
	// NamespaceUID reads the UID of a namespace from a server. It is needed only by pods with pushed images.
	NamespaceUID func(ctx context.Context, name string) (types.UID, error)
	// Node has the labels, taints and extended resources that new pods must fit. Nil checks none of these.
	Node NodeSource
	// Admit can reject a new pod that fits, by returning a reason. It must not block. Nil admits all.
	Admit func(*corev1.Pod) (reason, message string)
	// Permits is asked before a pod's sandbox is created. Nil permits everything.
	Permits Permits
	// Devices may be nil. Holders lists the pods that hold devices, CSI volumes or disk images when the agent starts. They
	// must be cleaned up even if their directories are lost.
	Devices Devices
	Holders []types.UID
	// AwaitWithdrawal delays the stop of a pod until its Services know of it. It must return soon. Nil waits for nothing.
	AwaitWithdrawal func(context.Context, *corev1.Pod)
	// RetireLogs removes a deleted pod's logs from Paths, and may keep a copy. With nil the manager removes them.
	RetireLogs func(podlogs.Pod) error
	// Synced is closed once Sources has all desired pods. Until then, pods that are missing from Sources are left as they
	// are. Nil means that Sources is complete from the start.
	Synced <-chan struct{}
}

// Config configures a Manager. NodeIPs, RunDir, DataDir, CgroupRoot and ShimBinary are required.
type Config struct {
	NodeIPs dualstack.Addrs
	// RunDir may be emptied by a restart of the machine; DataDir may not.
	RunDir, DataDir string
	// Paths are the directories that drivers and log collectors know. Empty directories mean directories below DataDir.
	Paths nodepaths.Paths
	// CgroupRoot is the parent of the pods' cgroups. It must be an absolute, clean path other than "/".
	CgroupRoot string
	// OwnsCgroupParent gives the parent of CgroupRoot the weights of all pods too. A weight counts only among siblings, so
	// only a top-level group competes with the system's services.
	OwnsCgroupParent bool
	// MemoryLimit limits the memory of all pods together, in bytes. Zero means no limit.
	MemoryLimit int64
	ShimBinary  string
	// InstallShim, unless it is nil, is called before each start of a shim, to create ShimBinary if that is missing.
	InstallShim func() error
	// Runtimes maps the handler of a RuntimeClass to the absolute path of an OCI runtime.
	Runtimes map[string]string
	// PodPids limits the number of processes in each pod. Zero means no limit.
	PodPids int64
	// SeccompDir holds the seccomp profiles of type Localhost. Empty means DataDir/seccomp.
	SeccompDir string
	// NoSeccomp is the reason why the shim cannot filter system calls, or nil.
	NoSeccomp error
	// Sysctls says which kernel parameters pods may set.
	Sysctls oci.Sysctls
	// ClusterDomain is the DNS suffix of pods that have a subdomain. Empty means cluster.local.
	ClusterDomain string
	// Resolv generates a pod's resolv.conf. If it is nil, containers keep their image's file.
	Resolv func(*corev1.Pod) (string, error)
	// Capacity is what the node has, and Allocatable is the part of it that pods may use (nil means all).
	Capacity, Allocatable corev1.ResourceList
	// LogMaxSize is the size in bytes at which a container's log is rotated. Zero means 10 MiB. Package crilog decides how
	// many files are kept.
	LogMaxSize int64
	Timing     Timing
}

// Timing holds delays and timeouts. A zero value selects the default, which is given in parentheses.
type Timing struct {
	// The first restart of a container is immediate; then Restart (10 s) doubles up to RestartMax (5 m), and is
	// forgotten after RestartReset (10 m) of running.
	Restart, RestartMax, RestartReset time.Duration
	// A failed pull is repeated after Pull (10 s), doubling up to PullMax (5 m).
	Pull, PullMax time.Duration
	// Any other failed step is retried after Retry (100 ms), doubling up to RetryMax (20 s).
	Retry, RetryMax time.Duration
	// ForcedGrace (2 s) is the grace period of pods that disappear from the API without a graceful deletion.
	ForcedGrace time.Duration
	// KillWait (15 s) is how long SIGKILL may take before the sandbox is torn down around it.
	KillWait time.Duration
	// Finish (1 s) is how long the agent and the shim must outlive a container for its exit with 0 to count as a finish.
	Finish time.Duration
	// Sweep (1 m) is how often the leftovers of lost pods are removed.
	Sweep time.Duration
	// Call (10 s) is the timeout of one call to a shim. Creating containers or shutting down the shim may take six times as
	// long.
	Call time.Duration
}

func (c Config) withDefaults() Config {
	setDefault := func(d *time.Duration, value time.Duration) {
		if *d <= 0 {
			*d = value
		}
	}
	t := &c.Timing
	setDefault(&t.Restart, 10*time.Second)
	setDefault(&t.RestartMax, 5*time.Minute)
	setDefault(&t.RestartReset, 10*time.Minute)
	setDefault(&t.Pull, 10*time.Second)
	setDefault(&t.PullMax, 5*time.Minute)
	setDefault(&t.Retry, 100*time.Millisecond)
	setDefault(&t.RetryMax, 20*time.Second)
	setDefault(&t.ForcedGrace, 2*time.Second)
	setDefault(&t.KillWait, 15*time.Second)
	setDefault(&t.Finish, time.Second)
	setDefault(&t.Call, 10*time.Second)
	setDefault(&t.Sweep, time.Minute)
	c.Paths = c.Paths.OrBelow(c.DataDir)
	if c.Allocatable == nil {
		c.Allocatable = c.Capacity
	}
	if c.ClusterDomain == "" {
		c.ClusterDomain = "cluster.local"
	}
	if c.SeccompDir == "" {
		c.SeccompDir = filepath.Join(c.DataDir, "seccomp")
	}
	if c.LogMaxSize <= 0 {
		c.LogMaxSize = 10 << 20
	}
	return c
}

func (t Timing) restartBackoff() backoff.Policy {
	return backoff.Policy{First: t.Restart, Max: t.RestartMax}
}

func (t Timing) pullBackoff() backoff.Policy {
	return backoff.Policy{First: t.Pull, Max: t.PullMax}
}

func (t Timing) retryBackoff() backoff.Policy {
	return backoff.Policy{First: t.Retry, Max: t.RetryMax}
}
