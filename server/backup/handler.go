package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi/snapshotapi"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/admin"
)

const (
	// stallTimeout is how long a client may go without sending or receiving any part of a stream.
	stallTimeout = time.Minute
	// maxFile bounds what a client or a store may send: twice the encoded objects of the largest state.
	maxFile = fsm.MaxState / 2
)

// Handler serves the backup routes. All fields are required, except for Schedule.
type Handler struct {
	Saver    *Saver
	Restorer *Restorer
	Schedule *Schedule
	// Forwarder takes a restore to the leader.
	Forwarder admin.Forwarder
	// Members returns the servers of the cluster.
	Members func() []consensus.Member
	// Allow reports whether the request is an administrator's, or another server's on behalf of one.
	Allow func(*http.Request) bool
	Log   *slog.Logger
}

// Save responds with a backup of the current state.
func (h *Handler) Save(w http.ResponseWriter, r *http.Request) {
	if !h.admit(w, r, http.MethodGet) {
		return
	}
	saved, err := h.Saver.Begin(r.Context(), r.URL.Query().Get("plain") == "true")
	if err != nil {
		handlerErrors.Write(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	// It is too late for an error status, but a truncated file lacks its checksum, so the client notices.
	if err := saved.Write(&deadlineWriter{w, http.NewResponseController(w)}); err != nil {
		h.Log.Warn("could not finish sending a snapshot", "to", r.RemoteAddr, "error", err)
	}
}

// deadlineWriter renews the deadline for each write, so a transfer may take as long as it keeps making progress.
type deadlineWriter struct {
	w    io.Writer
	ctrl *http.ResponseController
}

func (d *deadlineWriter) Write(b []byte) (int, error) {
	if err := d.ctrl.SetWriteDeadline(time.Now().Add(stallTimeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return d.w.Write(b)
}

// Restore restores the uploaded backup, or forwards it to the leader. A GET asks whether large backups are supported.
func (h *Handler) Restore(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		h.takesLarge(w, r)
		return
	}
	if !h.admit(w, r, http.MethodPost) {
		return
	}
	options, err := snapshotapi.ParseOptions(r.URL.Query())
	if err != nil {
		admin.WriteStatus(w, http.StatusBadRequest, err.Error())
		return
	}
	h.uploadToLeader(w, r, func(ctx context.Context, file io.Reader) (any, error) {
		h.Log.Warn("restoring a snapshot", "from", r.RemoteAddr)
		done, err := h.Restorer.Restore(ctx, file, options)
		if err != nil {
			h.Log.Error("could not restore the snapshot", "error", err)
			return nil, err
		}
		h.Log.Warn("a snapshot was restored", "objects", done.Objects, "before", done.Before, "snapshot", done.Snapshot, "after", done.After)
		if done.Backup != nil {
			h.Log.Info("the state from before the restore is saved", "path", done.Backup.Path)
		}
		return done, nil
	})
}

// Preview responds with what a restore of the uploaded backup would do to volumes. The leader computes it, because the
// leader's release decides what a restore does.
func (h *Handler) Preview(w http.ResponseWriter, r *http.Request) {
	if !h.admit(w, r, http.MethodPost) {
		return
	}
	h.uploadToLeader(w, r, func(ctx context.Context, file io.Reader) (any, error) { return h.Restorer.Preview(ctx, file) })
}

// uploadToLeader runs do on the leader, with the backup in the request.
func (h *Handler) uploadToLeader(w http.ResponseWriter, r *http.Request, do admin.Action) {
	body := &deadlineReader{r: http.MaxBytesReader(w, r.Body, maxFile), ctrl: http.NewResponseController(w)}
	defer body.detach()
	h.Forwarder.OnLeader(w, r, body, handlerErrors, do)
}

func (h *Handler) takesLarge(w http.ResponseWriter, r *http.Request) {
	if !h.admit(w, r, http.MethodGet) {
		return
	}
	if err := h.Restorer.log.TakesLarge(r.Context()); err != nil {
		handlerErrors.Write(w, fmt.Errorf("%w: %w", ErrTooLarge, err))
		return
	}
	admin.WriteJSON(w, http.StatusOK, struct{}{})
}

// deadlineReader renews the deadline for each read, like deadlineWriter.
type deadlineReader struct {
	r io.Reader

	mu   sync.Mutex
	ctrl *http.ResponseController // nil after detach; guarded by mu
}

func (d *deadlineReader) Read(b []byte) (int, error) {
	if err := d.setDeadline(time.Now().Add(stallTimeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	// Clear the deadline after the read. HTTP/2 fails the body at the deadline even if no read is pending, and a slow
	// server may spend minutes on staging between two reads.
	defer func() { _ = d.setDeadline(time.Time{}) }() // a failure shows in the next read
	return d.r.Read(b)
}

func (d *deadlineReader) setDeadline(at time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ctrl == nil {
		return http.ErrBodyReadAfterClose
	}
	return d.ctrl.SetReadDeadline(at)
}

// detach must be called before the handler returns. The transport that forwards the body to the leader may still read it
// after that, and using ctrl then would panic.
func (d *deadlineReader) detach() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ctrl = nil
}

// List answers with the backups on this server's disk.
func (h *Handler) List(w http.ResponseWriter, r *http.Request) {
	if !h.admit(w, r, http.MethodGet) {
		return
	}
	entries, err := h.Restorer.files.List()
	if err != nil {
		handlerErrors.Write(w, err)
		return
	}
	admin.WriteJSON(w, http.StatusOK, entries)
}

// admit responds with an error and returns false, unless the request uses the method and comes from an administrator.
func (h *Handler) admit(w http.ResponseWriter, r *http.Request, method string) bool {
	switch {
	case r.Method != method:
		admin.WriteStatus(w, http.StatusMethodNotAllowed, "only "+method+" is allowed here")
	case !h.Allow(r):
		admin.WriteStatus(w, http.StatusForbidden, "only administrators (system:masters) can save and restore snapshots")
	default:
		return true
	}
	return false
}

// SealedAdvice is the next step after ErrSealed.
const SealedAdvice = "pass --keyring with a file from holt keys export that contains the key"

var handlerErrors = admin.Errors{
	{Err: ErrTooLarge, Code: http.StatusRequestEntityTooLarge},
	{Err: ErrInterrupted, Code: http.StatusServiceUnavailable, Advice: "if this happens again, check the servers with holt status"},
	{Err: ErrNotSaved, Code: http.StatusInsufficientStorage},
	{Err: consensus.ErrDiskFull, Code: http.StatusInsufficientStorage},
	{Err: ErrRestoredMeanwhile, Code: http.StatusPreconditionFailed},
	{Err: ErrNotStored, Code: http.StatusBadRequest},
	{Err: ErrBusy, Code: http.StatusConflict},
	{Err: fsm.ErrNotStaged, Code: http.StatusConflict},
	{Err: ErrNotBackup, Code: http.StatusUnprocessableEntity},
	{Err: ErrVersion, Code: http.StatusUnprocessableEntity},
	{Err: ErrDamaged, Code: http.StatusUnprocessableEntity},
	{Err: ErrSealed, Code: http.StatusUnprocessableEntity, Advice: SealedAdvice},
	{Err: ErrOtherRanges, Code: http.StatusUnprocessableEntity},
	{Err: ErrNewer, Code: http.StatusUnprocessableEntity},
	{Err: ErrUnsuitable, Code: http.StatusUnprocessableEntity},
}
