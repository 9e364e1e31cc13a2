package sized

import (
	"errors"
	"os"

	"k8s.io/apimachinery/pkg/types"
)

// ErrAborted is returned for a volume from the time of Abort until the volume has been closed.
var ErrAborted = errors.New("the volume has failed over to its other copy, so this node must unmount the volume before using it again")

// Abort kills the pods that use a volume. It returns once the signals are sent, without waiting for a frozen device. The
// pods fail, even if the agent restarts in between, and the volume is closed when they have exited.
func (m *Manager) Abort(name string) error {
	v, _ := m.find(name)
	if v == nil {
		return nil
	}
	var pods []types.UID
	var renameErrs []error
	v.locked(func() {
		v.aborted = true
		v.recall(ErrAborted)
		for uid, use := range v.pods {
			if !use.aborted {
				renameErrs = append(renameErrs, os.Rename(v.file(podPrefix+string(uid)), v.file(abortedPrefix+string(uid))))
			}
			v.pods[uid] = podUse{aborted: true, leaving: use.leaving}
			pods = append(pods, uid)
		}
	})
	// Try to kill every pod even if one fails, and return those errors together.
	var killErr error
	for _, uid := range pods {
		killErr = errors.Join(killErr, m.cfg.Kill(uid))
	}
	// A failed rename is only logged. The disk may be broken, and the caller must still be able to free the device.
	if err := errors.Join(renameErrs...); err != nil {
		m.cfg.Log.Warn("cannot record on disk that a volume was aborted, so the agent will forget the abort if it restarts", "volume", name, "error", err)
	}
	v.wake.raise()
	return killErr
}

// Aborted returns the name of a volume that Abort has taken away from the pod, or "" if there is none.
func (m *Manager) Aborted(pod types.UID) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, v := range m.volumes {
		if v.pods[pod].aborted {
			return name
		}
	}
	return ""
}

func (v *volume) checkAborted() error {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	if v.aborted {
		return ErrAborted
	}
	return nil
}
