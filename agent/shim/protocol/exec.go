package protocol

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Exec is a process to be run in a running container, as the container's own user and with its environment.
type Exec struct {
	Args []string `json:"args"`
	// Stdin makes the process read FrameStdin; otherwise its input is empty.
	Stdin bool `json:"stdin,omitempty"`
	// TTY gives the process a terminal; all output is then FrameStdout.
	TTY bool `json:"tty,omitempty"`
	// Size is the initial size of the terminal. Zero keeps the kernel's default.
	Size Size `json:"size,omitzero"`
}

// Validate checks that there is a command.
func (e Exec) Validate() error {
	if len(e.Args) == 0 || e.Args[0] == "" {
		return errors.New("exec: no command")
	}
	return nil
}

// Env returns the environment of the process, given its container's. As under containerd, a process with a terminal gets
// TERM=xterm, even if the container has another value.
func (e Exec) Env(container []string) []string {
	if !e.TTY {
		return container
	}
	isTerm := func(variable string) bool { return strings.HasPrefix(variable, "TERM=") }
	others := slices.DeleteFunc(slices.Clone(container), isTerm)
	return append(others, "TERM=xterm")
}

// Size is the size of a terminal, in characters.
type Size struct {
	Width  uint16 `json:"width"`
	Height uint16 `json:"height"`
}

// ParseSize reads the content of a FrameResize.
func ParseSize(content []byte) (Size, error) {
	var size Size
	err := json.Unmarshal(content, &size)
	return size, err
}

// Offsets count the bytes of a container's output since its start.
type Offsets struct {
	Stdout int64 `json:"stdout"`
	Stderr int64 `json:"stderr"`
}

// ExecResult is the exit status of a process.
type ExecResult struct {
	// ExitCode is 128 plus the signal's number if a signal killed the process.
	ExitCode int `json:"exitCode"`
}

// FrameKind says what a frame carries.
type FrameKind byte

// The kinds of frames.
const (
	FrameStdin    FrameKind = iota // to the process
	FrameStdout                    // from the process
	FrameStderr                    // from the process
	FrameExit                      // an ExecResult in JSON; the last frame
	FrameResize                    // a Size in JSON; ignored without a terminal
	FrameStdinEnd                  // empty: the input is closed
)

// MaxFrame bounds the content of a frame, in bytes.
const MaxFrame = 32 << 10

const frameHeaderSize = 5

// WriteFrame sends one frame in a single write.
func WriteFrame(w io.Writer, kind FrameKind, content []byte) error {
	if len(content) > MaxFrame {
		return ErrTooLarge
	}
	frame := make([]byte, frameHeaderSize, frameHeaderSize+len(content))
	frame[0] = byte(kind)
	binary.BigEndian.PutUint32(frame[1:], uint32(len(content)))
	_, err := w.Write(append(frame, content...))
	return err
}

// ReadFrame reads one frame; its content is valid until the next call. io.EOF means that the peer closed between frames.
func (r *Reader) ReadFrame() (FrameKind, []byte, error) {
	var head [frameHeaderSize]byte
	if _, err := io.ReadFull(r.lines, head[:]); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(head[1:])
	if size > MaxFrame {
		return 0, nil, fmt.Errorf("frame: %w", ErrTooLarge)
	}
	if cap(r.frame) < int(size) {
		r.frame = make([]byte, size)
	}
	content := r.frame[:size]
	if _, err := io.ReadFull(r.lines, content); err != nil {
		return 0, nil, errors.Join(io.ErrUnexpectedEOF, err)
	}
	return FrameKind(head[0]), content, nil
}
