package pods

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/linux/dirtree"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// sandbox holds the shim, network link and files that a pod's containers share, as far as this agent has created or found
// them.
type sandbox struct {
	m        *Manager
	state    *podState
	files    *podFiles
	permit   permit
	deadline *shimDeadline
	attempt  startAttempt
	shim     *client.Shim  // nil if there is none
	watching chan struct{} // closed when the watch of the shim has ended; nil if there is none
	linked   bool          // the link was attached by this agent
	prepared bool          // the files were created
	// unobserved is set from the agent's start until it knows whether the recorded shim is alive.
	unobserved bool

	arguments secretArguments
}

// up creates the missing parts of the sandbox. It calls meanwhile while it waits for a new link. If it fails, the parts
// created so far stay, until the next call continues or the pod is released.
func (box *sandbox) up(ctx context.Context, pod *corev1.Pod, meanwhile func()) error {
	if box.shim == nil {
		box.attempt.begin(box.m.metrics, pod)
		if err := box.startShim(ctx, pod); err != nil {
			return err
		}
	}
	f := &box.state.rec.Facts
	if !box.linked {
		ips := box.m.cfg.NodeIPs
		if !box.state.rec.HostNetwork {
			attached := make(chan error)
			go func(netns string) {
				var err error
				ips, err = box.m.parts.Links.Attach(ctx, string(box.state.uid), netns)
				attached <- err
			}(box.shim.NamespacePath("net"))
			meanwhile()
			if err := <-attached; err != nil {
				return err
			}
		}
		f.SetPodIPs(ips.Strings())
		box.linked = true
		failpoint.Here(failpoint.Linked)
	}
	if box.prepared {
		return nil
	}
	if err := box.files.writeEtc(pod, f.PodIPs()); err != nil {
		return err
	}
	if err := box.files.makeShm(); err != nil {
		return err
	}
	failpoint.Here(failpoint.GroundPrepared)
	f.SandboxReady = true
	box.prepared = true
	return box.state.save()
}

// startShim waits until the pod may run, and starts its shim. If only sending the deadline fails, the shim keeps running
// without containers. The next call finds it again, or the pod's release kills it.
func (box *sandbox) startShim(ctx context.Context, pod *corev1.Pod) error {
	runtime, err := box.runtimeOf(ctx, pod)
	if err != nil {
		return err
	}
	if box.m.cfg.InstallShim != nil {
		if err := box.m.cfg.InstallShim(); err != nil {
			return err
		}
	}
	if err := box.permit.await(ctx, box.m.parts.Permits, pod); err != nil {
		return err
	}
	if err := box.allocateUsers(pod); err != nil {
		return err
	}
	box.state.rec.Sandbox = true // recorded before the shim starts, so that the next agent finds it after a crash
	sharePID := pod.Spec.ShareProcessNamespace != nil && *pod.Spec.ShareProcessNamespace
	box.state.rec.ExactMemory = !sharePID // only a shared PID namespace has a pause process
	box.state.rec.Resources = box.podResources(pod)
	if err := box.state.save(); err != nil {
		return err
	}
	failpoint.Here(failpoint.SandboxNoted)

	name, err := kernelName(pod, box.m.cfg.ClusterDomain)
	if err != nil {
		return err
	}
	p := protocol.Pod{
		UID:          string(pod.UID),
		Namespace:    pod.Namespace,
		Name:         pod.Name,
		Hostname:     name,
		CgroupParent: oci.Group(box.m.cfg.CgroupRoot, pod),
		ShimCgroup:   oci.ShimGroup(box.m.cfg.CgroupRoot, pod.UID),
		Resources:    box.state.rec.Resources,
		Runtime:      runtime,
		HostNetwork:  pod.Spec.HostNetwork,
		HostIPC:      pod.Spec.HostIPC,
		HostPID:      pod.Spec.HostPID,
		SharePID:     sharePID,
		Users:        box.state.rec.ownUsers(),
	}
	if pod.Spec.HostNetwork {
		p.Hostname = ""
	}
	if sc := pod.Spec.SecurityContext; sc != nil && len(sc.Sysctls) > 0 {
		p.Sysctls = map[string]string{}
		for _, s := range sc.Sysctls {
			p.Sysctls[oci.SysctlName(s.Name)] = s.Value
		}
	}

	// If ctx ends during the wait, it returns without a turn, and endTurn does nothing.
	endTurn := box.m.starts.take(ctx)
	defer endTurn()
	p.Until = box.permit.latest()
	launch := client.Launch{Binary: box.m.cfg.ShimBinary, Dir: box.state.runDir, Pod: p, Spares: box.m.spares}
	shim, err := box.m.metrics.startShim(ctx, launch, box.state.log)
	failpoint.Here(failpoint.ShimStarted)
	if err != nil {
		return err
	}
	if err := box.sendLatestDeadline(ctx); err != nil {
		return err
	}
	box.shim = shim
	return nil
}

// podResources returns the settings that the pod's cgroup should have.
func (box *sandbox) podResources(pod *corev1.Pod) *specs.LinuxResources {
	return oci.PodResources(pod, box.m.cfg.PodPids, box.memoryHeadroom())
}

// memoryHeadroom returns the bytes that are added to the memory limit of the pod's cgroup. They are for the pause process, or for
// the memory that a shim of an older release has taken in that cgroup.
func (box *sandbox) memoryHeadroom() int64 {
	if box.state.rec.ExactMemory {
		return 0
	}
	return 16 << 20
}

// observe copies the shim's state into the pod's facts, and detects a dead shim.
func (box *sandbox) observe(ctx context.Context) error {
	if box.shim == nil {
		return nil
	}
	// Start the watch before reading the state. Otherwise a change between the two would be missed.
	// ErrGone is ignored here because State returns it too.
	if err := box.watch(ctx); err != nil && !errors.Is(err, client.ErrGone) {
		return err
	}
	callCtx, cancel := context.WithTimeout(ctx, box.m.cfg.Timing.Call)
	defer cancel()
	asked := time.Now()
	state, err := box.shim.State(callCtx)
	isDead := errors.Is(err, client.ErrGone)
	if err != nil && !isDead {
		return err
	}
	box.unobserved = false
	if isDead {
		return box.cleanUpDeadShim(ctx)
	}
	if box.deadline.fencing(asked) { // the exits are recorded once the shim is gone, and nothing is restarted in it
		return errors.New("the pod's deadline is expiring")
	}
	changed := false
	for _, c := range state.Containers {
		if box.state.applyShimStatus(c) {
			changed = true
		}
	}
	for name, f := range box.state.rec.Facts.Containers {
		if f.Running() && !hasContainer(state.Containers, f.ID) {
			box.state.recordLost(f, "Container "+name+" was removed from the pod's shim")
			changed = true
		}
	}
	if changed {
		return box.state.save()
	}
	return nil
}

func hasContainer(list []protocol.ContainerStatus, id string) bool {
	for _, c := range list {
		if c.ID == id {
			return true
		}
	}
	return false
}

// watch makes every change in the shim wake the worker. It does nothing if the watch is already running.
func (box *sandbox) watch(ctx context.Context) error {
	if box.watching != nil {
		select {
		case <-box.watching:
		default:
			return nil
		}
	}
	states, err := box.shim.Watch(ctx)
	if err != nil {
		return err
	}
	ended := make(chan struct{})
	box.watching = ended
	box.state.group.Go(func() {
		defer box.state.wakeUp()
		defer close(ended)
		for range states {
			box.state.wakeUp()
		}
	})
	return nil
}

// exitOf converts a container's exit, as the shim reports it, to the API's terminated state.
func exitOf(s protocol.ContainerStatus) *corev1.ContainerStateTerminated {
	out := &corev1.ContainerStateTerminated{
		ExitCode: int32(s.ExitCode), Signal: int32(s.Signal), Reason: "Error",
		StartedAt: status.Time(s.StartedAt), FinishedAt: status.Time(s.FinishedAt),
	}
	switch {
	case s.OOMKilled: // as in containerd, any of the container's processes counts; the exit code is the main one's
		out.Reason = "OOMKilled"
	case s.ExitCode == 0:
		out.Reason = "Completed"
	}
	return out
}

// cleanUpDeadShim handles the death of the shim. It records the containers as dead, and removes what is left of the
// sandbox. If a step fails, box.shim stays set, so the next observe runs the cleanup again.
func (box *sandbox) cleanUpDeadShim(ctx context.Context) error {
	// The cleanup must go on even if this fails. A running container without an exit status is recorded as lost.
	recorded, err := client.Recorded(box.state.runDir)
	if err != nil {
		box.state.log.Error("failed to read the containers' exit statuses", "error", err)
	}
	box.recordShimExit(recorded)
	if err := box.state.save(); err != nil { // before the shim's own records are removed
		return err
	}
	if err := client.Cleanup(ctx, box.state.runDir); err != nil {
		return err
	}
	if !box.state.rec.HostNetwork {
		// The pod keeps its addresses, because clients that have looked them up cannot tell that its sandbox is new.
		if err := box.m.parts.Links.Unlink(ctx, string(box.state.uid)); err != nil {
			return err
		}
	}
	for _, f := range box.state.rec.Facts.Containers {
		if err := dirtree.RemoveAll(box.state.declaredDir(f.ID)); err != nil { // a power cut may have torn the copies
			return err
		}
	}

	box.deadline.set(0)
	box.shim = nil
	box.watching = nil
	box.linked = false
	box.prepared = false
	box.state.rec.Sandbox = false
	box.state.rec.Volumes = false
	box.state.rec.Facts.SandboxReady = false
	box.state.rec.Facts.SetPodIPs(nil)
	pod, gone := box.state.desired()
	if box.state.rec.Stage == syncing && !gone && box.state.terminationReason(pod, gone) == "" {
		if box.state.currentSuspension() == nil {
			box.state.event("", corev1.EventTypeNormal, "SandboxChanged", "Pod sandbox changed, it will be killed and re-created.")
		}
		box.resetInitContainers(pod)
	}
	return box.state.save()
}

// resetInitContainers makes the init containers run again, as they must in a new sandbox.
func (box *sandbox) resetInitContainers(pod *corev1.Pod) {
	for i := range pod.Spec.InitContainers {
		c := &pod.Spec.InitContainers[i]
		f := box.state.rec.Facts.Containers[c.Name]
		if f == nil {
			continue
		}
		f.Begun = false
		if f.Ended == nil || podrules.IsSidecar(c) { // the next attempt may already be recorded
			continue
		}
		f.NextAttempt()
		f.ID = ""
	}
}

// failed records an Event that explains why the sandbox could not be created, and returns the wrapped error.
func (box *sandbox) failed(err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	box.attempt.fail()
	message := fmt.Sprintf("Failed to create pod sandbox: %s", err)
	box.state.problemEvent("", corev1.EventTypeWarning, "FailedCreatePodSandBox", message, problem.Of(err))
	return fmt.Errorf("sandbox: %w", err)
}

// builtinHandlers are the handler names of the runtime that every node has, which is runc's library inside the shim.
var builtinHandlers = []string{"", "holt", "runc"}

// runtimeOf returns the program that runs the pod's containers, or "" for the shim itself. It fails if the pod's
// RuntimeClass does not exist, or asks for a runtime that the node does not have.
func (box *sandbox) runtimeOf(ctx context.Context, pod *corev1.Pod) (program string, err error) {
	class := pod.Spec.RuntimeClassName
	if class == nil || *class == "" {
		return "", nil
	}
	if box.m.parts.RuntimeHandler == nil {
		return "", fmt.Errorf("RuntimeClass %q is not known to the node", *class)
	}
	handler, err := box.m.parts.RuntimeHandler(ctx, *class)
	if err != nil {
		return "", fmt.Errorf("RuntimeClass %q: %w", *class, err)
	}
	program, configured := box.m.cfg.Runtimes[handler]
	if !configured && !slices.Contains(builtinHandlers, handler) {
		return "", fmt.Errorf("no runtime for %q is configured", handler)
	}
	return program, nil
}
