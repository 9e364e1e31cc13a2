package fdstore

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Relay keeps a child's sockets across the child's restarts. It also stores them for its own successor.
type Relay struct {
	conn *net.UnixConn

	mu    sync.Mutex
	files map[string]*os.File
}

// NewRelay takes the stored files and opens the socket for the child's messages.
func NewRelay() (*Relay, error) {
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: "@holt-" + rand.Text()})
	if err != nil {
		return nil, err
	}
	var optionErr error
	raw, err := conn.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSCRED, 1) })
	}
	if err = errors.Join(err, optionErr); err != nil {
		return nil, errors.Join(fmt.Errorf("enable SO_PASSCRED on the relay's socket: %w", err), conn.Close())
	}
	// If this process inherited no files, the map is empty.
	return &Relay{conn: conn, files: Take()}, nil
}

// Start starts the child with the stored files.
func (r *Relay) Start(cmd *exec.Cmd) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var names []string
	for name, file := range r.files {
		names = append(names, name)
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	cmd.Env = append(cmd.Environ(), "NOTIFY_SOCKET="+r.conn.LocalAddr().String(), parentVariable+"="+strconv.Itoa(os.Getpid()),
		"LISTEN_FDS="+strconv.Itoa(len(names)), "LISTEN_FDNAMES="+strings.Join(names, ":"))
	return cmd.Start()
}

// Run serves the child until Close. It calls ready whenever the child reports that it is ready.
func (r *Relay) Run(ready func()) {
	text := make([]byte, 512)
	control := make([]byte, unix.CmsgSpace(unix.SizeofUcred)+unix.CmsgSpace(4))
	for {
		n, controlLen, _, _, err := r.conn.ReadMsgUnix(text, control)
		// Close causes this error. Any other read error also stops the relay, and is not reported.
		if err != nil {
			return
		}
		// r.set ignores failures to reach systemd, because this process holds the file either way.
		fds, trusted := parseControl(control[:controlLen])
		message := string(text[:n])
		switch {
		case !trusted: // every user can send to an abstract socket
		case strings.HasPrefix(message, putPrefix) && len(fds) == 1:
			r.set(message[len(putPrefix):], os.NewFile(uintptr(fds[0]), "stored socket"))
			continue
		case strings.HasPrefix(message, removePrefix):
			r.set(message[len(removePrefix):], nil)
		case strings.HasPrefix(message, "READY=1"):
			ready()
		}
		Bundle{FDs: fds}.Close()
	}
}

// parseControl returns a message's descriptors, and whether its sender runs as the same user as this process.
func parseControl(control []byte) (all []int, trusted bool) {
	messages, _ := unix.ParseSocketControlMessage(control) // the kernel wrote them
	for _, m := range messages {
		if sender, err := unix.ParseUnixCredentials(&m); err == nil {
			trusted = int(sender.Uid) == os.Getuid()
		}
		fds, _ := unix.ParseUnixRights(&m) // fails for the credentials
		all = append(all, fds...)
	}
	return all, trusted
}

// set replaces a file, or removes it if file is nil. If systemd cannot be reached, the file survives restarts of the child,
// but not of this process.
func (r *Relay) set(name string, file *os.File) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old := r.files[name]; old != nil {
		_ = old.Close()
		_ = Remove(name)
		delete(r.files, name)
	}
	if file != nil {
		r.files[name] = file
		_ = Put(name, file)
	}
}

// Close makes Run return, and closes this process's copies of the files.
func (r *Relay) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.conn.Close()
	for _, file := range r.files {
		err = errors.Join(err, file.Close())
	}
	clear(r.files)
	return err
}
