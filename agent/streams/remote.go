package streams

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/cri-streaming/pkg/streaming/remotecommand"
	"k8s.io/utils/exec"

	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
)

const (
	// idleTimeout ends a stream that carries nothing, as the kubelet does.
	idleTimeout = 4 * time.Hour
	// creationTimeout bounds how long a client may take to open its streams.
	creationTimeout = 30 * time.Second
)

// remoteHandler serves exec and attach. The agent speaks the whole protocol with the client, and servers only relay the
// bytes.
type remoteHandler struct {
	source Source
	log    *slog.Logger
	attach bool
	reads  *logReads // for attach
}

func (h *remoteHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	opts, err := remotecommand.NewOptions(r)
	if err != nil {
		writeError(w, apierrors.NewBadRequest(err.Error()), h.log)
		return
	}
	command := r.URL.Query()["command"]
	if !h.attach && len(command) == 0 {
		writeError(w, apierrors.NewBadRequest("you must specify at least 1 command"), h.log)
		return
	}
	namespace := r.PathValue("namespace")
	pod := r.PathValue("pod")
	container := r.PathValue("container")
	var read *logRead
	if h.attach {
		read = h.reads.take(namespace, pod, container)
	}
	// An attach that follows a log read survives a failed lookup, because the container may have just exited.
	target, err := h.source.Container(r.Context(), namespace, pod, container)
	if err != nil && read == nil {
		writeError(w, err, h.log)
		return
	}
	// The request's context is not canceled when a hijacked connection closes.
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	start := func(ctx context.Context) (*client.Execution, error) {
		switch {
		case err != nil: // the container was not found, so run prints the rest of its log instead
			return nil, err
		case read != nil:
			return target.Attach(ctx, read.offsets)
		case h.attach:
			return target.Attach(ctx, protocol.Offsets{})
		}
		return target.Exec(ctx, protocol.Exec{Args: command, Stdin: opts.Stdin, TTY: opts.TTY})
	}
	s := &session{
		log:    h.log.With("pod", namespace+"/"+pod, "container", container),
		start:  start,
		attach: h.attach,
		read:   read,
	}
	defer s.inputs.Wait()
	if wantsV5(r) {
		serveV5(w, r.WithContext(ctx), opts, s)
		return
	}
	// Like serveV5, ServeAttach and ServeExec send any error to the client themselves.
	w = &takeover{ResponseWriter: w, ctx: ctx, ended: cancel}
	r = r.WithContext(ctx)
	if h.attach {
		remotecommand.ServeAttach(w, r, s, pod, "", container, opts, idleTimeout, creationTimeout, remotecommand.SupportedStreamingProtocols)
		return
	}
	remotecommand.ServeExec(w, r, s, pod, "", container, command, opts, idleTimeout, creationTimeout, remotecommand.SupportedStreamingProtocols)
}

// session is one process and the client's streams.
type session struct {
	start  func(context.Context) (*client.Execution, error)
	attach bool
	read   *logRead // the read that an attach continues, or nil
	log    *slog.Logger
	// inputs are the goroutines that read from the client. They end with its connection, which is closed after run.
	inputs sync.WaitGroup
}

// pipes holds a client's streams. in and resize are nil if the client did not request them. resize is closed after the last
// size.
type pipes struct {
	in        io.Reader
	out, errs io.Writer
	resize    <-chan remotecommand.TerminalSize
}

// ExecInContainer runs the process; see remotecommand.Executor.
func (s *session) ExecInContainer(ctx context.Context, _, _, _ string, _ []string, in io.Reader, out, errs io.WriteCloser, _ bool, resize <-chan remotecommand.TerminalSize, _ time.Duration) error {
	return s.run(ctx, adapt(in, out, errs, resize))
}

// AttachContainer joins the process; see remotecommand.Attacher.
func (s *session) AttachContainer(ctx context.Context, _, _, _ string, in io.Reader, out, errs io.WriteCloser, _ bool, resize <-chan remotecommand.TerminalSize) error {
	return s.run(ctx, adapt(in, out, errs, resize))
}

// adapt builds pipes from cri-streaming's arguments, and discards the output that the client did not request.
func adapt(in io.Reader, out, errs io.WriteCloser, resize <-chan remotecommand.TerminalSize) pipes {
	p := pipes{in: in, out: io.Discard, errs: io.Discard, resize: resize}
	if out != nil {
		p.out = out
	}
	if errs != nil {
		p.errs = errs
	}
	return p
}

// run copies the streams until the process exits. For exec, a nonzero exit code is returned as an exec.CodeExitError, and
// canceling ctx kills the process. Attach does not report the exit code.
func (s *session) run(ctx context.Context, p pipes) error {
	e, err := s.start(ctx)
	if err != nil && s.read != nil {
		return s.read.finish(ctx, p.out, err)
	}
	if err != nil {
		return err
	}
	defer e.Close()
	if p.in != nil {
		s.inputs.Go(func() {
			buffer := make([]byte, protocol.MaxFrame)
			// A failed copy means that the client has gone or the process has exited, so the rest of the input is
			// discarded.
			if _, err := io.CopyBuffer(onlyWriter{e}, p.in, buffer); err == nil {
				// A broken connection is reported by Output.
				_ = e.CloseWrite()
			}
		})
	}
	if p.resize != nil {
		s.inputs.Go(func() {
			for size := range p.resize {
				// Best effort; a broken connection is reported by Output.
				_ = e.Resize(protocol.Size{Width: size.Width, Height: size.Height})
			}
		})
	}
	result, err := e.Output(p.out, p.errs)
	switch {
	case err != nil:
		s.log.Debug("a stream ended early", "error", err)
		return err
	case s.attach || result.ExitCode == 0:
		return nil
	}
	return exec.CodeExitError{Code: result.ExitCode, Err: fmt.Errorf("command terminated with exit code %d", result.ExitCode)}
}

// onlyWriter hides everything but Write, so that copies use their buffer.
type onlyWriter struct{ io.Writer }

// exitCode returns the exit code in an error of run. ok is false if the error has no exit code.
func exitCode(err error) (code int, ok bool) {
	var exit exec.CodeExitError
	if !errors.As(err, &exit) {
		return 0, false
	}
	return exit.Code, true
}
