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
	"github.com/holt-project/holt/internal/contract/problem"
)

// podState holds the desired and the observed state of one pod. All parts of the pod's worker point to it.
type podState struct {
	cfg     *Config
	cluster Cluster
	devices Devices // may be nil
	uid     types.UID
	data    string // folder on the disk
	runs    string // the shim's folder
	log     *slog.Logger
	wake    chan struct{}  // holds one wake-up
	group   sync.WaitGroup // joins what the worker has going: watch, pull and writer
	logs    logs

	mu   sync.Mutex
	pod  *corev1.Pod // the latest that was desired; nil if none ever was; guarded by mu
	gone bool        // it is no longer desired; guarded by mu
	// cancelSync stops what brings the pod up; nil before the worker runs. Guarded by mu.
	cancelSync context.CancelFunc
	// pendingEviction is set by Manager.End until the worker applies it; guarded by mu.
	pendingEviction *eviction
	// done is closed when nothing of the pod runs and the API knows, or when the worker ends.
	done chan struct{}

	// What follows belongs to the worker's goroutine.

	rec        *podRecord           // nil until it was read
	silent     bool                 // the API's status is not ours to write: what we knew of the pod is lost
	lastEvents map[string]lastEvent // the last event, by container
	ended      bool                 // a container has, and the disk does not know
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
// found out again after a power cut.
func (p *podState) save() error {
	p.logs.show(p.rec.Facts.Containers)
	if !p.ended {
		return p.rec.write(p.data, record.Write)
	}
	err := p.rec.write(p.data, record.Commit)
	p.ended = err != nil
	return err
}

type lastEvent struct {
	text string
	at   time.Time
}

// event records an Event. Every step of the worker reports a lasting state, so a direct repetition counts once a minute.
func (p *podState) event(about, kind, reason, message string) {
	p.problemEvent(about, kind, reason, message, "")
}

// problemEvent is like event, and also tells holt why what kind of problem the Event reports.
func (p *podState) problemEvent(about, kind, reason, message string, cause problem.Reason) {
	pod, _ := p.desired()
	if pod == nil && p.rec != nil && p.rec.Name != "" { // it was deleted while no agent ran
		pod = &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: p.rec.Namespace, Name: p.rec.Name, UID: p.uid}}
	}
	text := reason + message + string(cause)
	if last := p.lastEvents[about]; pod == nil || last.text == text && time.Since(last.at) < time.Minute {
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
func (p *podState) containerDir(id string) string { return filepath.Join(p.data, "c", id) }

// applyShimStatus records what the shim reports of one container, and reports whether anything changed.
func (p *podState) applyShimStatus(s protocol.ContainerStatus) bool {
	name, f := p.byID(s.ID)
	if f == nil || f.Ended != nil {
		return false
	}
	news := false
	if f.Started.IsZero() && !s.StartedAt.IsZero() {
		f.Started = s.StartedAt
		f.Waiting = nil
		news = true
		p.event(name, corev1.EventTypeNormal, "Started", "Started container "+name)
	}
	if s.Status == protocol.Exited {
		ended := exitOf(s)
		ended.Message = p.terminationMessage(name, f, s)
		p.recordExit(f, ended)
		news = true
	}
	return news
}

// recordExit records how the current attempt ended. A long run resets the container's back-off.
func (p *podState) recordExit(f *status.Container, ended *corev1.ContainerStateTerminated) {
	f.Ended = ended
	p.ended = p.ended || p.rec.Stage == syncing
	if ended.FinishedAt.Sub(ended.StartedAt.Time) >= p.cfg.Timing.RestartReset && !ended.StartedAt.IsZero() {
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
func (p *podState) messageFile(id string) string { return filepath.Join(p.data, "message", id) }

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
// after this worker has ended it.
func (p *podState) cameBack(pod *corev1.Pod) bool {
	return p.rec.Deleted && pod.DeletionTimestamp == nil && oci.Static(pod)
}

// closeDone releases the callers of Manager.End.
func (p *podState) closeDone() {
	select {
	case <-p.done:
	default:
		close(p.done)
	}
}
