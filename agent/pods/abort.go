package pods

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/cgroup"
)

// Kill sends SIGKILL to all processes of a pod whose volume was aborted. It does not wait for them to exit, and works even
// if the pod has no worker. The shim is killed first, because it could otherwise finish starting a container.
func (m *Manager) Kill(uid types.UID) error {
	m.mu.Lock()
	w := m.workers[uid]
	m.mu.Unlock()
	if w != nil {
		w.state.mu.Lock()
		if w.state.cancelSync != nil {
			w.state.cancelSync()
		}
		w.state.mu.Unlock()
		defer w.state.wakeUp()
	}
	// Try every cgroup even if one fails, so that as many processes as possible are killed.
	var errs error
	paths := []string{oci.ShimGroup(m.cfg.CgroupRoot, uid), oci.OldShimGroup(m.cfg.CgroupRoot, uid)}
	for _, parent := range []string{"", oci.BurstableGroup, oci.BestEffortGroup} {
		paths = append(paths, filepath.Join(m.cfg.CgroupRoot, parent, "pod"+string(uid)))
	}
	for _, path := range paths {
		group, err := cgroup.Open(path)
		if err == nil {
			err = group.SendKill()
		}
		errs = errors.Join(errs, err)
	}
	return errs
}

// checkVolumes fails a pod whose volume was aborted. It runs before any container is started.
func (t *terminator) checkVolumes() {
	facts := &t.state.rec.Facts
	if facts.Failure != nil {
		return
	}
	if failure := t.m.volumeLoss(t.state.uid); failure != nil {
		facts.Failure = failure
		t.state.rec.Grace = new(time.Duration)
		t.state.event("", corev1.EventTypeWarning, failure.Reason, failure.Message)
	}
}

// volumeLoss returns the failure of a pod whose volume was aborted, and nil for any other pod.
func (m *Manager) volumeLoss(uid types.UID) *status.Failure {
	if m.parts.Sized == nil {
		return nil
	}
	name := m.parts.Sized.Aborted(uid)
	if name == "" {
		return nil
	}
	message := fmt.Sprintf("The pod was killed, because the volume %s has failed over to another node.", name)
	return &status.Failure{Reason: "VolumeLost", Message: message}
}
