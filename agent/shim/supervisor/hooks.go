//go:build linux && cgo

package supervisor

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/configs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

const (
	// defaultHookTimeoutSeconds applies to a hook without a timeout. It is below the minute that the agent waits for a
	// container, so that the agent receives the hook's error.
	defaultHookTimeoutSeconds = 45
	// hookSlack is the time that a creation may take beyond the timeouts of its hooks.
	hookSlack = 10 * time.Second
	// maxHookOutput is the number of bytes of a hook's output that its error shows.
	maxHookOutput = 2048
	// systemPath is the environment for the host programs that the shim runs.
	systemPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
)

// withTimeouts returns a copy in which every hook has a timeout.
func withTimeouts(hooks *specs.Hooks) *specs.Hooks {
	if hooks == nil {
		return nil
	}
	out := *hooks
	for _, list := range protocol.HookLists(&out) {
		*list = slices.Clone(*list)
		for i := range *list {
			(*list)[i].Timeout = cmp.Or((*list)[i].Timeout, new(defaultHookTimeoutSeconds))
		}
	}
	return &out
}

// withCreationTimeout calls create, and kills the container if that takes longer than its hooks' timeouts allow. This is
// needed because libcontainer kills only the first process of a createContainer hook, and then waits until that process's
// children have closed their output.
func withCreationTimeout(c *container, hooks *specs.Hooks, create func() error) error {
	if hooks == nil {
		return create()
	}
	limit := hookSlack
	for _, list := range protocol.HookLists(hooks)[:protocol.CreationHooks] {
		for _, hook := range *list {
			limit += time.Duration(*hook.Timeout) * time.Second
		}
	}
	timer := time.AfterFunc(limit, func() {
		ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
		defer cancel()
		_ = c.group.Kill(ctx) // discard repeats it, and reports the error
	})
	err := create()
	// Once the timer has fired, the container is being killed, so the timeout replaces whatever create returned.
	if !timer.Stop() {
		return fmt.Errorf("its hooks did not finish within %s", limit)
	}
	return err
}

// hookRunner runs the hooks of the built-in runtime that belong in the shim's namespaces. libcontainer would run poststart
// hooks before the command, let a failed poststop hook fail the removal, and wait forever for the children of a hook that
// timed out.
type hookRunner struct {
	s      *Supervisor
	bundle string        // the directory of config.json, in which hooks look up the root file system
	kinds  configs.Hooks // without createContainer and startContainer, which libcontainer runs in the container
	config *configs.Config
}

// takeHooks takes the hooks over from libcontainer's configuration, and writes their bundle. It is called on the thread
// that forks containers. It returns nil for a container without hooks. If it fails, the bundle stays until the pod is cleaned up.
func takeHooks(s *Supervisor, id string, spec *specs.Spec, config *configs.Config) (*hookRunner, error) {
	if spec.Hooks == nil {
		return nil, nil
	}
	r := &hookRunner{s: s, bundle: filepath.Join(s.dir, protocol.RuntimeIn, id+".bundle"), kinds: configs.Hooks{}, config: config}
	for _, kind := range []configs.HookName{configs.Prestart, configs.CreateRuntime, configs.Poststart, configs.Poststop} {
		for _, hook := range config.Hooks[kind] {
			command := hook.(configs.CommandHook).Command
			run := func(state *specs.State) error { return r.run(command, state) }
			r.kinds[kind] = append(r.kinds[kind], configs.NewFunctionHook(run))
		}
		delete(config.Hooks, kind)
	}
	config.Hooks[configs.Prestart] = r.kinds[configs.Prestart]
	config.Hooks[configs.CreateRuntime] = r.kinds[configs.CreateRuntime]
	bundlePath := r.bundle  // as the container's hooks see it
	if s.pod.Users != nil { // the pod's users cannot enter the pod's directory
		bundlePath = stagingDir
		file := filepath.Join(bundlePath, bundleConfig)
		if err := writeJSON(file, spec); err != nil {
			return nil, err
		}
		if err := os.Chown(file, int(s.pod.Users.First), -1); err != nil {
			return nil, err
		}
	}
	config.Labels = append(config.Labels, "bundle="+bundlePath)
	if err := os.MkdirAll(r.bundle, 0o700); err != nil {
		return nil, err
	}
	return r, writeJSON(filepath.Join(r.bundle, bundleConfig), spec)
}

// hooked is the built-in runtime for a container with hooks.
type hooked struct {
	native
	*hookRunner
}

// Start implements engine. It drops the hooks of the creation afterwards, because libcontainer warns at every exec that it
// cannot encode them.
func (h hooked) Start(p *libcontainer.Process) (process, error) {
	if p.Init {
		defer delete(h.config.Hooks, configs.Prestart)
		defer delete(h.config.Hooks, configs.CreateRuntime)
	}
	return h.native.Start(p)
}

// Exec implements engine. A poststart hook that fails is an error.
func (h hooked) Exec() error {
	state, err := h.container.OCIState()
	if err != nil {
		return err
	}
	if err := h.native.Exec(); err != nil {
		return err
	}
	state.Bundle = h.bundle
	state.Status = specs.StateRunning
	return h.kinds.Run(configs.Poststart, state)
}

// Destroy implements engine. A poststop hook that fails is only logged, as the specification says.
func (h hooked) Destroy() error {
	state, err := h.container.OCIState()
	if err != nil {
		return err
	}
	if err := h.native.Destroy(); err != nil {
		return err
	}
	state.Bundle = h.bundle
	state.Status = specs.StateStopped
	for _, hook := range h.kinds[configs.Poststop] {
		if err := hook.Run(state); err != nil {
			h.s.log.Warn("a poststop hook failed", "container", state.ID, "error", err)
		}
	}
	delete(h.kinds, configs.Poststop) // the removal may be repeated
	return os.RemoveAll(h.bundle)
}

// run runs one hook with the container's state as its input. At the timeout it kills the hook's process group.
func (r *hookRunner) run(hook *configs.Command, state *specs.State) error {
	input, err := json.Marshal(state)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), *hook.Timeout)
	defer cancel()
	var output hookOutput
	cmd := exec.CommandContext(ctx, hook.Path)
	if len(hook.Args) > 0 {
		cmd.Args = hook.Args
	}
	cmd.Env = append([]string{systemPath}, hook.Env...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
	cmd.WaitDelay = time.Second // for a daemon that the hook has started, and that keeps the output open
	r.s.reaper.commands.RLock()
	err = cmd.Run()
	r.s.reaper.commands.RUnlock()
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return nil
	case ctx.Err() != nil:
		err = fmt.Errorf("timed out after %s", *hook.Timeout)
	}
	return fmt.Errorf("%s: %w, output: %q", hook.Path, err, bytes.TrimSpace(output))
}

// hookOutput keeps the end of a hook's output.
type hookOutput []byte

func (o *hookOutput) Write(p []byte) (int, error) {
	*o = append(*o, p...)
	*o = (*o)[max(0, len(*o)-maxHookOutput):]
	return len(p), nil
}
