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

// external drives a program such as crun or runc. What it starts becomes the shim's child when the program has ended,
// since the shim adopts orphans. The parent-death signal is not set for it: of a killed shim, client.Cleanup ends what
// is left.
type external struct {
	program, id string
	state, dir  string        // the program's own folder, and the container's bundle
	process     specs.Process // the first; further ones are like it
	running     *sync.RWMutex // held while the program runs, so that its end is not taken for an orphan's
	started     int           // processes so far; belongs to the forking thread
}

// bundleConfig is the file of a bundle that has the container's spec.
const bundleConfig = "config.json"

// leastVersion is that of the runtime specification which has all that pods need: older programs refuse newer ones.
const leastVersion = "1.0.2"

func newExternal(s *Supervisor, id string, spec *specs.Spec) (*external, error) {
	e := &external{program: s.pod.Runtime, id: id, process: *spec.Process, running: &s.reaper.commands,
		state: filepath.Join(s.dir, protocol.RuntimeIn, "state"), dir: filepath.Join(s.dir, protocol.RuntimeIn, id)}
	for _, dir := range []string{e.state, e.dir} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, err
		}
	}
	config := *spec
	config.Version = leastVersion
	return e, writeJSON(filepath.Join(e.dir, bundleConfig), config)
}

func writeJSON(path string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}

// Start implements engine.
func (e *external) Start(p *libcontainer.Process) (process, error) {
	e.started++
	name := filepath.Join(e.dir, strconv.Itoa(e.started))
	defer os.Remove(name + ".pid") // or every exec probe would leave files in memory
	defer os.Remove(name + ".json")
	args := []string{"create", "--bundle", e.dir, "--pid-file", name + ".pid"}
	if !p.Init {
		like := e.process
		like.Args = p.Args
		like.Terminal = p.ConsoleSocket != nil
		if err := writeJSON(name+".json", like); err != nil {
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
	// files, which the process inherits
	cmd.Stdin = p.Stdin
	cmd.Stdout = p.Stdout
	cmd.Stderr = p.Stderr
	if err := errors.Join(e.run(cmd), finish()); err != nil {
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

// Destroy implements engine.
func (e *external) Destroy() error {
	return errors.Join(e.run(e.command("delete", "--force", e.id)), os.RemoveAll(e.dir))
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

// errorLog is the file in a bundle to which a program writes what went wrong.
const errorLog = "log.json"

func (e *external) command(args ...string) *exec.Cmd {
	cmd := exec.Command(e.program, append([]string{"--root", e.state, "--log", filepath.Join(e.dir, errorLog), "--log-format", "json"}, args...)...)
	cmd.Dir = e.dir
	cmd.Env = []string{systemPath}
	return cmd
}

// run runs the program to its end. The error has its own words.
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
	text, _ := os.ReadFile(log) // without it the exit code says little, but something
	var said struct{ Level, Msg string }
	for line := range bytes.Lines(text) {
		if json.Unmarshal(line, &said) == nil && said.Level == "error" {
			err = errors.New(said.Msg)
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

// relayConsole makes a socket on which an external runtime hands over a terminal. relay sends the terminal on through to,
// and removes the socket.
func relayConsole(to *os.File) (path string, relay func() error, err error) {
	dir, err := os.MkdirTemp("", "holt-console-") // the path of a socket is short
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
		if err := listener.SetDeadline(time.Now().Add(time.Second)); err != nil { // the program has ended: it was here or was not
			return err
		}
		conn, err := listener.AcceptUnix()
		if err != nil {
			return fmt.Errorf("the terminal: %w", err)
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
