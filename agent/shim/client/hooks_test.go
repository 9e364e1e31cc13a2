package client_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/testkit"
)

func shellHook(script string) []specs.Hook {
	return []specs.Hook{{Path: "/bin/sh", Args: []string{"sh", "-c", script}, Env: []string{"PATH=/usr/bin:/bin"}}}
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	testkit.Must(t, err)
	return string(data)
}

// findRoot sets $root as NVIDIA's hooks do: from config.json in the bundle that the state names.
const findRoot = `bundle=$(sed 's/.*"bundle":"\([^"]*\)".*/\1/'); root=$(sed 's/.*"root":{"path":"\([^"]*\)".*/\1/' $bundle/config.json); `

func TestHooksRunInOrder(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	dir := t.TempDir()
	c := p.container("hooked", "cat", "/dev/from-hook")
	c.Spec.Hooks = &specs.Hooks{}
	c.Spec.Annotations = map[string]string{"vendor": "x"}
	kinds := []string{"prestart", "createRuntime", "createContainer", "startContainer", "poststart", "poststop"}
	for i, list := range protocol.HookLists(c.Spec.Hooks) {
		*list = shellHook("cat > " + filepath.Join(dir, kinds[i]) + "; echo " + kinds[i] + " >> " + dir + "/order")
	}
	c.Spec.Hooks.CreateContainer = append(c.Spec.Hooks.CreateContainer, shellHook(findRoot+"echo hello > $root/dev/from-hook")...)
	c.Spec.Hooks.StartContainer = []specs.Hook{{Path: "/inside", Args: []string{"inside", "touch", "/tmp/started"}}}
	c.Spec.Hooks.Poststop = append(shellHook("echo broken; exit 1"), c.Spec.Hooks.Poststop...)

	testkit.Must(t, p.Create(timeout(t), c))
	if diff := cmp.Diff(kinds[:3], strings.Fields(readFile(t, dir, "order"))); diff != "" {
		t.Errorf("hooks before the start: %s", diff)
	}
	ended := p.runToEnd(c)
	if diff := cmp.Diff([]string{"stdout F hello"}, p.lines(c)); diff != "" {
		t.Error(diff)
	}
	readFile(t, p.rootfs, "tmp", "started")
	testkit.Must(t, p.Remove(timeout(t), c.ID))
	for kind, status := range map[string]specs.ContainerState{"createRuntime": "creating", "poststart": "running", "poststop": "stopped"} {
		var state specs.State
		testkit.Must(t, json.Unmarshal([]byte(readFile(t, dir, kind)), &state))
		if state.Status != status || state.ID != c.ID || state.Annotations["vendor"] != "x" || status != "stopped" && state.Pid != ended.PID {
			t.Errorf("the %s hook got %+v", kind, state)
		}
	}
	if log := readFile(t, p.launch.Dir, protocol.LogFile); !strings.Contains(log, "broken") {
		t.Errorf("the failed poststop hook is not in the log:\n%s", log)
	}
	if left, _ := os.ReadDir(filepath.Join(p.launch.Dir, protocol.RuntimeIn)); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

func TestHooksFindTheRoot(t *testing.T) {
	t.Parallel()
	pods := map[string]func(*protocol.Pod){"own users": func(pod *protocol.Pod) { pod.Users = &protocol.Users{First: 0x70000000, Count: 65536} }}
	if runc, err := exec.LookPath("runc"); err == nil {
		pods["runc"] = func(pod *protocol.Pod) { pod.Runtime = runc }
	}
	for name, change := range pods {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPod(t, change)
			c := p.container("hooked", "cat", "/dev/from-hook")
			c.Spec.Hooks = &specs.Hooks{CreateRuntime: shellHook(findRoot + "test -x $root/inside"),
				CreateContainer: shellHook(findRoot + "echo hello > $root/dev/from-hook")}
			p.runToEnd(c)
			if diff := cmp.Diff([]string{"stdout F hello"}, p.lines(c)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestHooksThatFail(t *testing.T) {
	t.Parallel()
	// The hook's child keeps the output open.
	hanging := func(pidFile string) []specs.Hook {
		hook := shellHook("echo waiting; sleep 600 & echo $! > " + pidFile + "; wait")
		hook[0].Timeout = new(2)
		return hook
	}
	pidFile := filepath.Join(t.TempDir(), "pid")
	failing := shellHook("head -c 1000000 /dev/zero; echo no driver >&2; exit 3")
	for name, test := range map[string]struct {
		hooks specs.Hooks
		want  string
	}{
		"createRuntime":         {specs.Hooks{CreateRuntime: failing}, `no driver"`},
		"createContainer":       {specs.Hooks{CreateContainer: shellHook("echo no driver; exit 3")}, "exit status 3, stdout: no driver"},
		"poststart":             {specs.Hooks{Poststart: failing}, "poststart hook #0: /bin/sh: exit status 3"},
		"missing":               {specs.Hooks{CreateRuntime: []specs.Hook{{Path: "/no/hook"}}}, "/no/hook: no such file"},
		"relative":              {specs.Hooks{Poststop: []specs.Hook{{Path: "hook"}}}, "not absolute"},
		"no time":               {specs.Hooks{Poststop: []specs.Hook{{Path: "/hook", Timeout: new(0)}}}, "not positive"},
		"hangs":                 {specs.Hooks{CreateRuntime: hanging(pidFile)}, `timed out after 2s, output: "waiting"`},
		"createContainer hangs": {specs.Hooks{CreateContainer: hanging("/dev/null")}, "its hooks did not finish within 12s"},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "createContainer hangs" {
				testkit.Slow(t)
			}
			t.Parallel()
			p := newPod(t)
			c := p.container("hooked", "sleep")
			c.Spec.Hooks = &test.hooks
			err := p.Create(timeout(t), c)
			if err == nil {
				err = p.Shim.Start(timeout(t), c.ID)
			}
			if err == nil || !strings.Contains(err.Error(), test.want) || len(err.Error()) > 10_000 {
				t.Errorf("got %.500v, want %q", err, test.want)
			}
			if name == "hangs" {
				child, _ := strconv.Atoi(strings.TrimSpace(readFile(t, pidFile)))
				await(t, "the end of the hook's child", func() bool { return !alive(child) })
			}
			if ended := p.runToEnd(p.container("next", "say", "0")); ended.ExitCode != 0 {
				t.Errorf("the next container ended as %+v", ended)
			}
			testkit.Must(t, p.Shutdown(timeout(t)))
			p.wantNothingLeft()
		})
	}
}
