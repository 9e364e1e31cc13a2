package streams

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cri-streaming/pkg/streaming/remotecommand"
)

const (
	// webSocketBufferSize is the buffer of a WebSocket in each direction, in bytes.
	webSocketBufferSize = 32 << 10
	// maxMessage bounds a message of a client, in bytes: kubectl sends at most 32 KiB, others may copy in larger pieces.
	maxMessage = 1 << 20
	// closeTimeout limits the closing handshake. A client that does not read its status or close its side in time is
	// disconnected.
	closeTimeout = 2 * time.Second
)

// wantsV5 reports whether the client uses v5.channel.k8s.io over a WebSocket, as kubectl does. That version can signal the
// end of input. k8s.io/cri-streaming implements all the others.
func wantsV5(r *http.Request) bool {
	return websocket.IsWebSocketUpgrade(r) && slices.Contains(websocket.Subprotocols(r), remotecommand.StreamProtocolV5Name)
}

// accept upgrades the connection to a WebSocket with the given subprotocol. If that fails, it sends the client an error and
// returns nil.
func accept(w http.ResponseWriter, r *http.Request, protocol string) *websocket.Conn {
	up := websocket.Upgrader{ReadBufferSize: webSocketBufferSize, WriteBufferSize: webSocketBufferSize, Subprotocols: []string{protocol},
		CheckOrigin: func(*http.Request) bool { return true }} // the client's certificate has already authorized the request
	conn, err := up.Upgrade(w, r, nil)
	if err != nil {
		return nil
	}
	return conn
}

// serveV5 runs a session over a WebSocket of v5.channel.k8s.io.
func serveV5(w http.ResponseWriter, r *http.Request, opts *remotecommand.Options, s *session) {
	conn := accept(w, r, remotecommand.StreamProtocolV5Name)
	if conn == nil {
		return
	}
	defer conn.Close()
	conn.SetReadLimit(maxMessage)
	c := newChannels(conn)
	p := pipes{out: io.Discard, errs: io.Discard, resize: c.resize}
	if opts.Stdin {
		p.in = c.stdin
	}
	if opts.Stdout {
		p.out = channel{c.conn, &c.mu, remotecommand.StreamStdOut}
	}
	if opts.Stderr {
		p.errs = channel{c.conn, &c.mu, remotecommand.StreamStdErr}
	}
	readDone := make(chan struct{})
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	s.inputs.Go(func() {
		defer close(readDone)
		defer cancel()
		c.read(opts.Stdin)
	})
	err := s.run(ctx, p)
	c.stdin.CloseWithError(io.ErrClosedPipe) // discard any further input
	c.finish(statusOf(err))                  // the client receives any error as the session's status
	select {                                 // wait for the client to close its side
	case <-readDone:
	case <-time.After(closeTimeout):
	}
}

// channels are the streams that share a WebSocket: the first byte of a message is the number of its stream.
type channels struct {
	conn   *websocket.Conn
	stdin  *io.PipeReader
	input  *io.PipeWriter
	resize chan remotecommand.TerminalSize // closed at the end of read
	done   chan struct{}                   // closed when resize no longer has a receiver

	mu sync.Mutex // orders writes
}

func newChannels(conn *websocket.Conn) *channels {
	c := &channels{conn: conn, resize: make(chan remotecommand.TerminalSize), done: make(chan struct{})}
	c.stdin, c.input = io.Pipe()
	return c
}

// read handles the client's messages until it disconnects or violates the protocol.
func (c *channels) read(stdin bool) {
	defer close(c.resize)
	defer c.input.CloseWithError(errors.New("the client disconnected"))
	for {
		kind, message, err := c.conn.NextReader()
		if err != nil {
			return
		}
		if err := c.dispatch(kind, message, stdin); err != nil {
			c.reject(err) // best effort; reading stops either way
			return
		}
	}
}

// dispatch handles one message.
func (c *channels) dispatch(kind int, message io.Reader, stdin bool) error {
	if kind != websocket.BinaryMessage {
		return errors.New("only binary messages are supported")
	}
	var id [1]byte
	if _, err := io.ReadFull(message, id[:]); err != nil {
		if errors.Is(err, io.EOF) {
			return nil // an empty message keeps a connection alive
		}
		return err
	}
	switch {
	case id[0] == remotecommand.StreamStdIn && stdin:
		// A closed pipe only means that the process has exited or closed its input.
		if _, err := io.Copy(onlyWriter{c.input}, message); err != nil && !errors.Is(err, io.ErrClosedPipe) {
			return err
		}
	case id[0] == remotecommand.StreamResize:
		return c.readSize(message)
	case id[0] == remotecommand.StreamClose:
		if _, err := io.ReadFull(message, id[:]); err != nil {
			return fmt.Errorf("read the stream ID of a close message: %w", err)
		}
		if id[0] == remotecommand.StreamStdIn {
			return c.input.Close()
		}
	}
	return nil
}

func (c *channels) readSize(message io.Reader) error {
	var size remotecommand.TerminalSize
	if err := json.NewDecoder(io.LimitReader(message, 1024)).Decode(&size); err != nil {
		return fmt.Errorf("decode the terminal size: %w", err)
	}
	select {
	case c.resize <- size:
	case <-c.done:
	}
	return nil
}

// reject sends the client a close message that describes its protocol error.
func (c *channels) reject(err error) {
	text := websocket.FormatCloseMessage(websocket.CloseProtocolError, err.Error())
	_ = c.conn.WriteControl(websocket.CloseMessage, text[:min(len(text), 125)], time.Now().Add(closeTimeout))
}

// finish sends the final status and a close message. Nothing is written afterwards. It gives up silently at the first
// error, because the caller closes the connection either way.
func (c *channels) finish(status metav1.Status) {
	close(c.done)
	_ = c.conn.SetWriteDeadline(time.Now().Add(closeTimeout))
	data, err := json.Marshal(status)
	if err != nil {
		return
	}
	errorStream := channel{c.conn, &c.mu, remotecommand.StreamErr}
	if _, err := errorStream.Write(data); err != nil {
		return
	}
	message := websocket.FormatCloseMessage(websocket.CloseNormalClosure, "")
	_ = c.conn.WriteControl(websocket.CloseMessage, message, time.Now().Add(closeTimeout))
}

// channel writes to one stream.
type channel struct {
	conn *websocket.Conn
	mu   *sync.Mutex // orders the writes of all streams
	id   byte
}

func (c channel) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	message, err := c.conn.NextWriter(websocket.BinaryMessage)
	if err != nil {
		return 0, err
	}
	if _, err := message.Write([]byte{c.id}); err != nil {
		return 0, err
	}
	n, err := message.Write(p)
	if err != nil {
		return n, err
	}
	return n, message.Close()
}

// statusOf converts the outcome of a session to the status for the client, with the kubelet's wording.
func statusOf(err error) metav1.Status {
	if err == nil {
		return metav1.Status{Status: metav1.StatusSuccess}
	}
	if code, ok := exitCode(err); ok {
		return metav1.Status{Status: metav1.StatusFailure, Reason: remotecommand.NonZeroExitCodeReason,
			Message: fmt.Sprintf("command terminated with non-zero exit code: %v", err),
			Details: &metav1.StatusDetails{Causes: []metav1.StatusCause{
				{Type: remotecommand.ExitCodeCauseType, Message: strconv.Itoa(code)},
			}}}
	}
	return apierrors.NewInternalError(fmt.Errorf("error executing command in container: %w", err)).Status()
}
