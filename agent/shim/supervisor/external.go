//go:build linux && cgo

package supervisor

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// external is an engine that runs a program such as crun or runc. The shim adopts orphans, so the processes that the
// program starts become the shim's children when it exits. They have no parent-death signal, so if the shim is killed,
// client.Cleanup has to kill them.
type external struct {
	program, id string
	state, dir  string        // the runtime's state directory, and the container's bundle
	process     specs.Process // the first process, and the template for exec'd ones
	running     *sync.RWMutex // held while the runtime runs, so that the reaper does not reap it
	started     int           // counts the processes; used only on the forking thread
}

// bundleConfig is the file of a bundle that has the container's spec.
const bundleConfig = "config.json"

// ociVersion is the oldest version of the runtime specification that has everything pods need. Older runtimes reject newer
// versions.
const ociVersion = "1.0.2"

// newExternal writes the bundle for an external runtime. It returns the engine even with an error, and the caller must then
// call Destroy to remove the bundle.
func newExternal(s *Supervisor, id string, spec *specs.Spec) (*external, error) {
	e := &external{
		program: s.pod.Runtime,
		id:      id,
		process: *spec.Process,
		running: &s.reaper.commands,
		state:   filepath.Join(s.dir, protocol.RuntimeIn, "state"),
		dir:     filepath.Join(s.dir, protocol.RuntimeIn, id),
	}
	for _, dir := range []string{e.state, e.dir} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return e, err
		}
	}
	config := *spec
	config.Version = ociVersion
	return e, writeJSON(filepath.Join(e.dir, bundleConfig), config)
}

func writeJSON(path string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}

// Start implements engine. If it fails after the runtime has started the process, that process runs until the container is
// killed.
func (e *external) Start(p *libcontainer.Process) (process, error) {
	e.started++
	name := filepath.Join(e.dir, strconv.Itoa(e.started))
	defer os.Remove(name + ".pid") // otherwise every exec probe would leave files in memory
	defer os.Remove(name + ".json")
	args := []string{"create", "--bundle", e.dir, "--pid-file", name + ".pid"}
	if !p.Init {
		spec := e.process
		spec.Args = p.Args
		spec.Env = p.Env
		spec.Terminal = p.ConsoleSocket != nil
		if err := writeJSON(name+".json", spec); err != nil {
			return nil, err
		}
		args = []string{"exec", "--detach", "--process", name + ".json", "--pid-file", name + ".pid"}
	}
	finish := func() error { return nil }
	if p.ConsoleSocket != nil {
		socket, relay, err := relayConsole(p.ConsoleSocket)
		if err != nil {
			return nil, err
		}
		args = append(args, "--console-socket", socket)
		finish = relay
	}
	cmd := e.command(append(args, e.id)...)
	// These are files, so the process inherits them directly.
	cmd.Stdin = p.Stdin
	cmd.Stdout = p.Stdout
	cmd.Stderr = p.Stderr
	runErr := e.run(cmd)
	relayErr := finish() // also removes the socket, so it runs even if the runtime failed
	if err := errors.Join(runErr, relayErr); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(name + ".pid")
	if err != nil {
		return nil, err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || pid <= 0 {
		return nil, fmt.Errorf("%s wrote %q, which is not a process ID", filepath.Base(e.program), text)
	}
	child, err := os.FindProcess(pid)
	if err != nil {
		return nil, err
	}
	return adopted{pid, child}, nil
}

// Exec implements engine.
func (e *external) Exec() error { return e.run(e.command("start", e.id)) }

// Signal implements engine.
func (e *external) Signal(signal os.Signal) error {
	number, ok := signal.(syscall.Signal)
	if !ok {
		return fmt.Errorf("signal %s has no number", signal)
	}
	return e.run(e.command("kill", e.id, strconv.Itoa(int(number))))
}

// Destroy implements engine. It removes the bundle even if the runtime fails to delete the container.
func (e *external) Destroy() error {
	err := e.run(e.command("delete", "--force", e.id))
	return errors.Join(err, os.RemoveAll(e.dir))
}

// Update implements updater.
func (e *external) Update(to *specs.LinuxResources) error {
	data, err := json.Marshal(to)
	if err != nil {
		return err
	}
	cmd := e.command("update", "--resources", "-", e.id)
	cmd.Stdin = bytes.NewReader(data)
	return e.run(cmd)
}

// errorLog is the file in the bundle where the runtime logs its errors.
const errorLog = "log.json"

func (e *external) command(args ...string) *exec.Cmd {
	globalFlags := []string{"--root", e.state, "--log", filepath.Join(e.dir, errorLog), "--log-format", "json"}
	cmd := exec.Command(e.program, append(globalFlags, args...)...)
	cmd.Dir = e.dir
	cmd.Env = []string{systemPath}
	return cmd
}

// run runs the runtime and waits for it. On failure, it returns the last error that the runtime logged.
func (e *external) run(cmd *exec.Cmd) error {
	log := filepath.Join(e.dir, errorLog)
	if err := os.Remove(log); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	e.running.RLock()
	err := cmd.Run()
	e.running.RUnlock()
	if err == nil {
		return nil
	}
	text, _ := os.ReadFile(log) // without a log, fall back to the exit code
	var entry struct{ Level, Msg string }
	for line := range bytes.Lines(text) {
		if json.Unmarshal(line, &entry) == nil && entry.Level == "error" {
			err = errors.New(entry.Msg)
		}
	}
	return fmt.Errorf("%s: %w", filepath.Base(e.program), err)
}

// adopted is a process that has become the shim's child.
type adopted struct {
	pid   int
	child *os.Process
}

func (a adopted) Pid() (int, error)               { return a.pid, nil }
func (a adopted) Signal(signal os.Signal) error   { return a.child.Signal(signal) }
func (a adopted) Wait() (*os.ProcessState, error) { return a.child.Wait() }

// relayConsole creates a socket on which an external runtime hands over a terminal. relay forwards the terminal to the
// socket to, and removes the new socket.
func relayConsole(to *os.File) (path string, relay func() error, err error) {
	dir, err := os.MkdirTemp("", "holt-console-") // a socket's path must be short
	if err != nil {
		return "", nil, err
	}
	path = filepath.Join(dir, "s")
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: path})
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(dir))
	}
	return path, func() error {
		defer os.RemoveAll(dir)
		defer listener.Close()
		// The runtime has already exited, so either it has connected or it never will.
		if err := listener.SetDeadline(time.Now().Add(time.Second)); err != nil {
			return err
		}
		conn, err := listener.AcceptUnix()
		if err != nil {
			return fmt.Errorf("receive the terminal from the runtime: %w", err)
		}
		defer conn.Close()
		socket, err := conn.File()
		if err != nil {
			return err
		}
		defer socket.Close()
		terminal, err := receiveFile(socket)
		if err != nil {
			return err
		}
		defer terminal.Close()
		return unix.Sendmsg(int(to.Fd()), []byte("terminal"), unix.UnixRights(int(terminal.Fd())), nil, 0)
	}, nil
}
