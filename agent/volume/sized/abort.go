package sized

import (
	"errors"
	"os"

	"k8s.io/apimachinery/pkg/types"
)

// ErrAborted is the state of a volume from Abort until it is closed.
var ErrAborted = errors.New("this node has lost the volume to its other copy, and must unmount it first")

// Abort kills the pods that use a volume, and returns when the signals are sent. It does not wait for a frozen device.
// The pods fail, also under the next agent. The volume is closed when they have ended.
func (m *Manager) Abort(name string) error {
	v, _ := m.find(name)
	if v == nil {
		return nil
	}
	var pods []types.UID
	var errs []error
	v.locked(func() {
		v.aborted = true
		for uid, use := range v.pods {
			if !use.aborted {
				errs = append(errs, os.Rename(v.file(podPrefix+string(uid)), v.file(abortedPrefix+string(uid))))
			}
			v.pods[uid] = podUse{aborted: true, leaving: use.leaving}
			pods = append(pods, uid)
		}
	})
	var failed error
	for _, uid := range pods {
		failed = errors.Join(failed, m.cfg.Kill(uid))
	}
	if err := errors.Join(errs...); err != nil { // the disk may have failed, and the caller must still free the device
		m.cfg.Log.Warn("the next agent will not know that a volume was aborted", "volume", name, "error", err)
	}
	v.wake.raise()
	return failed
}

// Aborted returns the name of a volume that Abort has taken from the pod, or nothing.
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
