//go:build linux && cgo

package supervisor

import (
	"reflect"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/holt-project/holt/agent/shim/basefilter"
	"github.com/holt-project/holt/agent/shim/profile"
	"github.com/holt-project/holt/internal/linux/thread"
)

// newFilteredThread returns a thread whose children inherit profile.Base, or nil if this build or machine cannot load that
// filter.
func newFilteredThread() *thread.Thread {
	t := newThread()
	var err error
	t.Do(func() { err = basefilter.Load() })
	if err != nil {
		t.End()
		return nil
	}
	return t
}

// splitSeccomp returns the thread that must fork all processes of a container. If that is the filtered thread, it leaves only
// profile.Rest in the spec. Hooks and other runtimes may need any call, so their containers keep the whole profile.
func (s *Supervisor) splitSeccomp(spec *specs.Spec) *thread.Thread {
	var caps []string
	if spec.Process.Capabilities != nil {
		caps = spec.Process.Capabilities.Bounding
	}
	if s.filtered == nil || s.pod.Runtime != "" || spec.Hooks != nil ||
		spec.Process.ExecCPUAffinity != nil || // libcontainer would fork on a thread of its own
		!reflect.DeepEqual(spec.Linux.Seccomp, profile.DefaultSeccomp(caps)) {
		return s.fork
	}
	spec.Linux.Seccomp = profile.Rest(caps)
	return s.filtered
}
