package sshinstall

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/shellword"
)

// closeTimeout is how long a machine gets to remove its temporary files.
const closeTimeout = 5 * time.Second

// bootstrap runs as root. It reports the architecture, reads the checksum and the size of the binary, and receives that binary
// unless it is already installed. The copy goes into /var/lib, because /tmp is often mounted noexec. Its name has the boot ID,
// so that a later run can remove what a power cut has left behind. head may read ahead, which is safe because the laptop sends
// nothing more until the session has started.
//
// The script has no single quotes, backslashes, exclamation marks or newlines, so that any login shell passes it on unchanged.
const bootstrap = `set -e; echo; echo holt-machine $(uname -s) $(uname -m); read -r sum size; ` +
	`prefix="${TMPDIR:-/var/lib}/holt-install"; read -r boot </proc/sys/kernel/random/boot_id; ` +
	`for old in "$prefix".????????-????-????-????-????????????.??????; do case $old in *.$boot.*) ;; *) rm -rf "$old" ;; esac; done; ` +
	`matches() { [ "$(sha256sum "$1" 2>/dev/null)" = "$sum  $1" ]; }; ` +
	`for holt in /usr/bin/holt /usr/local/bin/holt; do ` +
	`if matches $holt; then echo holt-binary present; exec $holt install session; fi; done; ` +
	`dir=$(mktemp -d "$prefix.$boot.XXXXXX"); ` +
	`clean() { rm -rf "$dir"; }; trap clean EXIT; trap "exit 1" HUP INT PIPE TERM; ` +
	`echo holt-binary missing; head -c "$size" >"$dir/holt"; ` +
	`matches "$dir/holt" || { echo the copy of holt is incomplete >&2; exit 1; }; ` +
	`chmod 700 "$dir/holt"; "$dir/holt" install session`

const remoteCommand = `sh -c 'if [ "$(id -u)" = 0 ]; then exec sh -c "$1"; else exec sudo -n sh -c "$1"; fi' sh '` + bootstrap + `'`

// session is the laptop's connection to one machine.
type session struct {
	in  io.WriteCloser
	out *bufio.Reader
	// wait blocks until the connection is closed, and returns what ssh and the machine have printed as errors.
	wait func() string
	// version is the version of the holt that serves the session.
	version string
	// dialed has the public addresses of the host that ssh connects to.
	dialed []netip.Addr
}

// lostError means that the connection failed, as opposed to the request.
type lostError struct{ message string }

func (e lostError) Error() string { return e.message }

func validateDestination(destination string) error {
	isUnusual := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	host := destination[strings.LastIndex(destination, "@")+1:]
	if host == "" || destination[0] == '-' || host[0] == '-' || strings.ContainsFunc(destination, isUnusual) {
		return fmt.Errorf("invalid --ssh destination %q; use USER@HOST, ssh://USER@HOST:PORT or an alias from your SSH configuration", destination)
	}
	return nil
}

// sshMessages is the standard error of ssh. During the login, the user has to see it at once, because ssh may be waiting for a
// security key or a confirmation in the browser. Later messages are kept, to explain a lost connection.
type sshMessages struct {
	mu    sync.Mutex
	login io.Writer // nil after the login
	later strings.Builder
}

func (m *sshMessages) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.login != nil {
		return m.login.Write(p)
	}
	return m.later.Write(p)
}

func (m *sshMessages) loggedIn() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.login = nil
}

// connect starts ssh and a session on the machine. ssh asks for passwords and about unknown host keys on the terminal, and its
// other messages about the login go to messages.
func connect(ctx context.Context, destination string, all binaries, messages io.Writer) (*session, error) {
	// These options only undo settings that are meant for interactive logins, and notice a dead connection.
	cmd := exec.CommandContext(ctx, "ssh", "-T", "-C", "-o", "RemoteCommand=none", "-o", "ClearAllForwardings=yes",
		"-o", "ServerAliveInterval=15", "--", destination, remoteCommand)
	stderr := &sshMessages{login: messages}
	cmd.Stderr = stderr
	cmd.WaitDelay = time.Second // a ControlMaster process may keep the pipes open
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("%w; install the OpenSSH client", err)
	}
	s := &session{in: in, out: bufio.NewReader(out)}
	s.wait = func() string {
		timer := time.AfterFunc(closeTimeout, func() { _ = cmd.Process.Kill() })
		defer timer.Stop()
		_ = cmd.Wait() // the messages say more than the exit code
		return strings.TrimSpace(stderr.later.String())
	}
	uname, err := s.await("holt-machine ")
	if err != nil {
		return nil, fmt.Errorf("cannot log in; make sure that ssh %s works, either as root or as a user who can run sudo without a password",
			shellword.Quote(destination))
	}
	stderr.loggedIn()
	if err := s.start(uname, all); err != nil {
		s.close()
		return nil, err
	}
	s.dialed = dialedAddresses(ctx, destination)
	return s, nil
}

// start answers the script bootstrap, and waits for the session to begin.
func (s *session) start(uname string, all binaries) error {
	system, hardware, _ := strings.Cut(uname, " ")
	b, err := all.forMachine(system, hardware)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(s.in, b.sha256, len(b.content)); err != nil {
		return s.lost()
	}
	state, err := s.await("holt-binary ")
	if err != nil {
		return err
	}
	if state == "missing" {
		if _, err := s.in.Write(b.content); err != nil {
			return fmt.Errorf("copy holt to the machine: %w", s.lost())
		}
	}
	if err := s.greet(); err != nil {
		return fmt.Errorf("holt did not start on the machine: %w\nmake sure that --from is the same release as this holt, and that /var/lib has room", err)
	}
	return nil
}

// await returns the rest of the next line with this prefix. It skips other lines, because login scripts may print anything.
func (s *session) await(prefix string) (string, error) {
	for {
		line, err := s.out.ReadString('\n')
		if err != nil {
			return "", s.lost()
		}
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			return strings.TrimSpace(rest), nil
		}
	}
}

func (s *session) greet() error {
	greeting, err := s.receive()
	if err != nil {
		return err
	}
	if greeting.Protocol != protocolVersion {
		return fmt.Errorf("this holt cannot install Holt %s", greeting.Version)
	}
	s.version = greeting.Version
	return nil
}

func (s *session) receive() (response, error) {
	var answer response
	line, err := s.out.ReadBytes('\n')
	if err != nil {
		return answer, s.lost()
	}
	if err := json.Unmarshal(line, &answer); err != nil {
		return answer, lostError{"the machine's answer is not valid JSON"} // the answer may contain a secret, so it is not quoted
	}
	return answer, nil
}

// call sends a request and waits for the answer. Canceling the context of connect interrupts it.
func (s *session) call(r request) (response, error) {
	if err := json.NewEncoder(s.in).Encode(r); err != nil {
		return response{}, s.lost()
	}
	answer, err := s.receive()
	if err == nil && answer.Error != "" {
		err = errors.New(answer.Error)
	}
	return answer, err
}

func (s *session) lost() error {
	if message := s.close(); message != "" {
		return lostError{message}
	}
	return lostError{"the SSH connection was closed"}
}

// close may be called more than once.
func (s *session) close() string {
	_ = s.in.Close() // it may be closed already
	message := s.wait()
	s.wait = func() string { return message }
	return message
}

// dialedAddresses returns the public addresses of the host behind a destination. Behind 1:1 NAT, a machine does not know its own
// public address. The result is only a hint that a probe has to confirm, so errors are ignored.
func dialedAddresses(ctx context.Context, destination string) []netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, 2*probeTimeout)
	defer cancel()
	config, _ := exec.CommandContext(ctx, "ssh", "-G", "--", destination).Output()
	var public []netip.Addr
	for line := range strings.Lines(string(config)) {
		host, ok := strings.CutPrefix(strings.TrimSpace(line), "hostname ")
		if !ok {
			continue
		}
		resolved, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		for _, address := range resolved {
			if dualstack.IsPublic(address) {
				public = append(public, address.Unmap())
			}
		}
	}
	return public
}
