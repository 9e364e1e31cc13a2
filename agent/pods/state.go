package pods

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/record"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/podrules"
)

// podState holds the desired and the observed state of one pod. All parts of the pod's worker point to it.
type podState struct {
	cfg     *Config
	cluster Cluster
	devices Devices // may be nil
	uid     types.UID
	dataDir string // the pod's directory on the disk
	runDir  string // the shim's directory
	log     *slog.Logger
	wake    chan struct{}  // holds one wake-up
	group   sync.WaitGroup // waits for the worker's goroutines, such as the watch, pulls and the writer
	logs    logs

	mu   sync.Mutex
	pod  *corev1.Pod // the latest desired version; nil if this agent never saw the pod; guarded by mu
	gone bool        // it is no longer desired; guarded by mu
	// cancelSync cancels the work that starts the pod. It is nil before the worker runs. Guarded by mu.
	cancelSync context.CancelFunc
	// pendingEviction is set by Manager.End until the worker applies it; guarded by mu.
	pendingEviction *eviction
	// suspension is set by Manager.Suspend; guarded by mu.
	suspension *suspension
	// done is closed when nothing of the pod is running and the API has its last status, or when the worker exits.
	done chan struct{}

	// The fields below belong to the worker's goroutine.

	rec          *podRecord           // nil until it was read
	skipStatus   bool                 // the pod's record is lost or outdated, so the status in the API must not be overwritten
	lastEvents   map[string]lastEvent // the last event, by container
	unsyncedExit bool                 // a container has exited, and that is not synced to the disk yet
	unsaved      bool                 // the last write of the record has failed because the disk is full
	warned       bool                 // the current step has explained a problem with a Warning Event
}

func (p *podState) desired() (pod *corev1.Pod, gone bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pod, p.gone
}

// wakeUp makes the worker take another step.
func (p *podState) wakeUp() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// save writes the pod's record for the next agent. It syncs the disk only after a container's exit, which could not be
// recovered after a power cut. If that write fails, the next call syncs again.
//
// A full disk is not an error once the pod is terminating, because removing pods is the way to free space. That is safe
// because such a pod creates nothing, so the last record already lists everything that the next agent has to clean up.
func (p *podState) save() error {
	p.logs.update(p.rec.Facts.Containers)
	err := p.writeRecord()
	p.unsaved = datadir.IsFull(err)
	if p.unsaved && p.rec.Stage != syncing {
		return nil
	}
	return err
}

func (p *podState) writeRecord() error {
	if !p.unsyncedExit {
		return p.rec.write(p.dataDir, record.Write)
	}
	err := p.rec.write(p.dataDir, record.Commit)
	p.unsyncedExit = err != nil
	return err
}

type lastEvent struct {
	text string
	at   time.Time
}

// event records an Event. The worker reports a lasting problem at every step, so an Event that repeats the previous one is
// recorded only once a minute. about names the container or topic within which repetitions are detected.
func (p *podState) event(about, kind, reason, message string) {
	p.problemEvent(about, kind, reason, message, "")
}

// problemEvent is like event, and also tells holt why what kind of problem the Event reports.
func (p *podState) problemEvent(about, kind, reason, message string, cause problem.Reason) {
	pod, _ := p.desired()
	if pod == nil && p.rec != nil && p.rec.Name != "" { // it was deleted while no agent ran
		pod = &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: p.rec.Namespace, Name: p.rec.Name, UID: p.uid}}
	}
	if kind == corev1.EventTypeWarning {
		p.warned = true
	}
	text := reason + message + string(cause)
	last := p.lastEvents[about]
	repeated := last.text == text && time.Since(last.at) < time.Minute
	if pod == nil || repeated {
		return
	}
	p.lastEvents[about] = lastEvent{text, time.Now()}
	p.cluster.Record(pod, kind, reason, message, cause)
}

// fact returns the facts of a container, and adds them if they are missing.
func (p *podState) fact(name string) *status.Container {
	f := p.rec.Facts.Containers[name]
	if f == nil {
		f = &status.Container{}
		p.rec.Facts.Containers[name] = f
	}
	return f
}

// containerDir is where the root file system of one attempt is.
func (p *podState) containerDir(id string) string { return filepath.Join(p.dataDir, "c", id) }

// applyShimStatus records what the shim reports of one container, and reports whether anything changed.
func (p *podState) applyShimStatus(s protocol.ContainerStatus) bool {
	name, f := p.byID(s.ID)
	if f == nil || f.Ended != nil {
		return false
	}
	changed := false
	if f.Started.IsZero() && !s.StartedAt.IsZero() {
		f.Started = s.StartedAt
		f.Waiting = nil
		changed = true
		p.event(name, corev1.EventTypeNormal, "Started", "Started container "+name)
	}
	if s.Status == protocol.Exited {
		ended := exitOf(s)
		ended.Message = p.terminationMessage(name, f, s)
		p.recordExit(f, ended)
		changed = true
	}
	return changed
}

// recordExit records how the current attempt ended. A long run resets the container's backoff.
func (p *podState) recordExit(f *status.Container, ended *corev1.ContainerStateTerminated) {
	f.Ended = ended
	if p.rec.Stage == syncing {
		p.unsyncedExit = true
	}
	if ended.FinishedAt.Sub(ended.StartedAt.Time) >= p.cfg.Timing.RestartReset && !ended.StartedAt.IsZero() {
		f.Delay = 0
	}
	if f.Suspended { // this is no crash
		ended.Reason = podrules.ReasonNodeShutdown
		f.Delay = 0
	}
	if f.ID != "" {
		ended.ContainerID = f.ContainerID(p.uid)
	}
}

// byID finds the container whose current attempt has the ID.
func (p *podState) byID(id string) (string, *status.Container) {
	for name, f := range p.rec.Facts.Containers {
		if f.ID == id {
			return name, f
		}
	}
	return "", nil
}

// messageFile is mounted in the container for its termination message.
func (p *podState) messageFile(id string) string { return filepath.Join(p.dataDir, "message", id) }

func (p *podState) makeMessageFile(id string) error {
	path := p.messageFile(id)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(path, nil, 0o666); err != nil {
		return err
	}
	return os.Chmod(path, 0o666) // the container may run as any user
}

// cameBack reports whether a deleted static pod is wanted again because its file is back. A new worker starts the pod
// after this worker has terminated it.
func (p *podState) cameBack(pod *corev1.Pod) bool {
	return p.rec.Deleted && pod.DeletionTimestamp == nil && oci.Static(pod)
}

// closeDone releases the callers of Manager.End and Manager.Suspend.
func (p *podState) closeDone() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.suspension != nil {
		p.suspension.finish()
	}
	select {
	case <-p.done:
	default:
		close(p.done)
	}
}
