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
	"github.com/holt-project/holt/internal/contract/podlogs"
	"github.com/holt-project/holt/internal/contract/problem"
	"github.com/holt-project/holt/internal/dualstack"
)

// Cluster is where a pod's fate is told.
type Cluster interface {
	// UpdateStatus writes pod.Status under the precondition of its resourceVersion, and fills in what the API
	// made of it. It returns the API's errors as they are (apierrors.IsConflict, IsNotFound).
	UpdateStatus(ctx context.Context, pod *corev1.Pod) error
	// Finish deletes the object with grace period 0 and its UID as precondition. For a static pod it needs no server,
	// and may be called repeatedly.
	Finish(ctx context.Context, pod *corev1.Pod) error
	// Record makes an Event about the pod; kind is Normal or Warning. It must not block. cause may be empty.
	Record(pod *corev1.Pod, kind, reason, message string, cause problem.Reason)
}

// Sources is what is desired, and what pods refer to. Objects are not changed by either side.
type Sources interface {
	// Pods are all pods bound to this node, from a cache that holds a whole list before Run is called.
	Pods() []*corev1.Pod
	// Services are those of one namespace.
	Services(namespace string) []*corev1.Service
	volume.Source
}

// Images is the node's image store.
type Images interface {
	// LookupFor finds an image that is there, if these credentials may have it.
	LookupFor(ref string, auth image.Auth) (image.Image, bool)
	Pull(ctx context.Context, ref string, auth image.Auth) (image.Image, error)
	Mount(ctx context.Context, img image.Image, dir string, options ...image.MountOption) (rootfs string, err error)
	Unmount(dir string) error
}

// Links gives pods their network. All methods may be repeated; Attach then returns the same addresses.
type Links interface {
	Attach(ctx context.Context, uid, netnsPath string) (dualstack.Addrs, error)
	Detach(ctx context.Context, uid string) error
	// Sweep takes away what others than these have.
	Sweep(keep []string) error
}

// Permits says until when pods may run that must not run twice.
type Permits interface {
	// Await waits until the pod may run. The time is one since the machine was started; zero is for ever.
	Await(ctx context.Context, pod *corev1.Pod) (until time.Duration, err error)
}

// NodeSource gives the agent's own Node.
type NodeSource interface {
	// Cached returns the Node without a request. It may be stale, or nil.
	Cached() *corev1.Node
	// Read returns the Node as the API has it now.
	Read(ctx context.Context) (*corev1.Node, error)
}

// Parts are what a Manager works with.
type Parts struct {
	Cluster Cluster
	Sources Sources
	Images  Images
	Users   oci.Resolver
	Links   Links
	// Certificates is needed only by pods that mount trust bundles or pod certificates.
	Certificates volume.Certificates
	// CSI is needed only by pods with CSI volumes.
	CSI *csi.Node
	// Sized is needed only by pods with volumes that are disk images.
	Sized *sized.Manager
	// RuntimeHandler is the handler that a RuntimeClass names. Errors are the API's. Nil knows no class.
	RuntimeHandler func(ctx context.Context, class string) (string, error)
	// NamespaceUID reads the UID of a namespace from a server. It is needed only by pods with pushed images.
	NamespaceUID func(ctx context.Context, name string) (types.UID, error)
	// Node has the labels, taints and extended resources that new pods must fit. Nil checks none of these.
	Node NodeSource
	// Admit can reject a new pod that fits, by returning a reason. It must not block. Nil admits all.
	Admit func(*corev1.Pod) (reason, message string)
	// Permits is asked before a pod's sandbox is made. Nil permits everything.
	Permits Permits
	// Devices may be nil. Holders are the pods that have devices, CSI volumes or disk images at the start; their folders may be lost.
	Devices Devices
	Holders []types.UID
	// RetireLogs removes a deleted pod's logs from Paths, and may keep a copy. With nil the manager removes them.
	RetireLogs func(podlogs.Pod) error
	// Synced is closed when Sources has all that is desired. Before, pods that it does not have are left as they are.
	// Nil means at once.
	Synced <-chan struct{}
}

// Config says where and how. NodeIPs, RunDir, DataDir, CgroupRoot and ShimBinary are required.
type Config struct {
	NodeIPs dualstack.Addrs
	// RunDir may be emptied by a restart of the machine; DataDir may not.
	RunDir, DataDir string
	// Paths are the folders that drivers and log collectors know. Empty folders mean folders below DataDir.
	Paths nodepaths.Paths
	// CgroupRoot is the group below which each pod has its own: absolute, clean, not the root.
	CgroupRoot string
	// OwnsCgroupParent gives the parent of CgroupRoot the weights of all pods too. A weight counts only among siblings, so
	// only a top-level group competes with the system's services.
	OwnsCgroupParent bool
	// MemoryLimit limits the memory of all pods together, in bytes; zero does not.
	MemoryLimit int64
	ShimBinary  string
	// Runtimes are programs with the command line of OCI runtimes, as absolute paths, by the handlers that RuntimeClasses
	// name them by.
	Runtimes map[string]string
	// PodPids limits the processes of each pod; zero does not.
	PodPids int64
	// SeccompDir has the profiles that pods name as Localhost ones. Empty means the folder seccomp of DataDir.
	SeccompDir string
	// NoSeccomp is the reason why the shim cannot filter system calls, or nil.
	NoSeccomp error
	// Sysctls says which kernel parameters pods may set.
	Sysctls oci.Sysctls
	// ClusterDomain is the end of the names of pods with a subdomain. Empty means cluster.local.
	ClusterDomain string
	// Resolv makes a pod's resolv.conf. Nil leaves the image's own.
	Resolv func(*corev1.Pod) (string, error)
	// Capacity of the node, and what of it is for pods (nil means all).
	Capacity, Allocatable corev1.ResourceList
	// LogMaxSize in bytes, after which a container's log is rotated; as many files are kept as package crilog says. Zero
	// means 10 MiB.
	LogMaxSize int64
	Timing     Timing
}

// Timing holds the delays; zero values mean Kubernetes' own.
type Timing struct {
	// The first restart of a container is immediate; then Restart (10 s) doubles up to RestartMax (5 m), and is
	// forgotten after RestartReset (10 m) of running.
	Restart, RestartMax, RestartReset time.Duration
	// A failed pull is repeated after Pull (10 s), doubling up to PullMax (5 m).
	Pull, PullMax time.Duration
	// What fails otherwise is repeated after Retry (100 ms), doubling up to RetryMax (20 s).
	Retry, RetryMax time.Duration
	// ForcedGrace (2 s) is for pods that are gone from the API without having been told to end.
	ForcedGrace time.Duration
	// KillWait (15 s) is how long SIGKILL may take before the sandbox is torn down around it.
	KillWait time.Duration
	// What lost pods have left is looked for every Sweep (1 m).
	Sweep time.Duration
	// Call (10 s) bounds one call of a shim; making or ending containers may take six times as long.
	Call time.Duration
}

func (c Config) withDefaults() Config {
	or := func(d *time.Duration, value time.Duration) {
		if *d <= 0 {
			*d = value
		}
	}
	t := &c.Timing
	or(&t.Restart, 10*time.Second)
	or(&t.RestartMax, 5*time.Minute)
	or(&t.RestartReset, 10*time.Minute)
	or(&t.Pull, 10*time.Second)
	or(&t.PullMax, 5*time.Minute)
	or(&t.Retry, 100*time.Millisecond)
	or(&t.RetryMax, 20*time.Second)
	or(&t.ForcedGrace, 2*time.Second)
	or(&t.KillWait, 15*time.Second)
	or(&t.Call, 10*time.Second)
	or(&t.Sweep, time.Minute)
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
