package streams

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/internal/linux/inotify"
)

// logHandler serves the logs of containers.
type logHandler struct {
	cfg    Config
	source Source
	reads  *logReads
	log    *slog.Logger
}

func (h *logHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	o, err := parseOptions(r.URL.Query(), time.Now())
	if err != nil {
		writeError(w, err, h.log)
		return
	}
	path, done, err := h.source.ContainerLog(r.PathValue("namespace"), r.PathValue("pod"), r.PathValue("container"), o.previous)
	if err != nil {
		writeError(w, err, h.log)
		return
	}
	out := &printer{to: bufio.NewWriterSize(w, 128<<10), o: o, flush: func() error {
		// Not every wrapper of the ResponseWriter supports flushing.
		if err := http.NewResponseController(w).Flush(); err != nil && !errors.Is(err, http.ErrNotSupported) {
			return err
		}
		return nil
	}}
	files, err := openLog(h.cfg.LogDir, path)
	if err != nil {
		writeError(w, err, h.log)
		return
	}
	defer files.close()
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(http.StatusOK)
	err = h.serve(r.Context(), files, out, done)
	if err == nil && o == wholeLog {
		h.reads.remember(r, path, out.read)
	}
	if err != nil && !errors.Is(err, errLimit) && r.Context().Err() == nil {
		// The response has already started, so the only way to signal the error is to abort it. A deadline in the past does
		// that.
		h.log.Warn("aborting a log response", "log", path, "error", err)
		if err := http.NewResponseController(w).SetWriteDeadline(time.Unix(1, 0)); err != nil {
			h.log.Debug("cannot abort the response, so the client will not notice that the log is incomplete", "error", err)
		}
	}
}

// serve prints the log. With follow, it keeps printing new output until done is closed.
func (h *logHandler) serve(ctx context.Context, files *logFiles, out *printer, done <-chan struct{}) error {
	var changes <-chan struct{}
	if out.o.follow {
		w, err := inotify.Watch(fmt.Sprintf("/proc/self/fd/%d", files.dir.Fd()), inotify.Entries|unix.IN_MODIFY)
		if err != nil {
			return fmt.Errorf("follow: %w", err)
		}
		defer w.Close()
		changes = w.Changes
	}
	if out.o.tail >= 0 {
		if err := files.skipToTail(ctx, out); err != nil {
			return err
		}
	}
	if err := files.printAll(ctx, out); err != nil || !out.o.follow {
		// Flush what was printed, even after an error.
		return errors.Join(err, out.end())
	}
	for {
		if err := out.end(); err != nil { // flush before waiting
			return err
		}
		exited := false
		select {
		case <-changes:
		case <-done:
			exited = true
		case <-ctx.Done():
			return nil
		}
		if err := files.printMore(ctx, out); err != nil {
			return err
		}
		if exited {
			return out.end()
		}
	}
}

// isMissing reports whether a log has not been created yet, or has been removed.
func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// readRecords calls visit for each complete line, without its newline. It drops parts of oversized lines to bound its
// memory. rest is the incomplete line from the previous call, and the result is the one for the next.
func readRecords(ctx context.Context, in *bufio.Reader, rest []byte, visit func(line []byte) error) ([]byte, error) {
	for ctx.Err() == nil {
		part, err := in.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			rest = append(rest, part...)
			if len(rest) > crilog.MaxRecord {
				rest = rest[:crilog.MaxRecord] // too long to be a valid record
			}
			continue
		}
		if errors.Is(err, io.EOF) {
			if len(rest)+len(part) <= crilog.MaxRecord {
				rest = append(rest, part...)
			}
			return rest, nil
		}
		if err != nil {
			return rest, err
		}
		line := part
		if len(rest) > 0 {
			line = append(rest, part...)
		}
		if err := visit(line[:len(line)-1]); err != nil {
			return nil, err
		}
		rest = rest[:0]
	}
	return rest, ctx.Err()
}
