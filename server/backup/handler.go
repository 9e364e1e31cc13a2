package backup

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/admin"
)

const (
	// stallTimeout is how long a client may go without receiving any part of a stream.
	stallTimeout = time.Minute
	// maxFile bounds what a client or a store may send: twice the encoded objects of the largest state.
	maxFile = fsm.MaxState / 2
)

// Handler serves the backup routes. All fields are required, except for Schedule.
type Handler struct {
	Saver    *Saver
	Restorer *Restorer
	Schedule *Schedule
	// Members returns the servers of the cluster.
	Members func() []consensus.Member
	Log     *slog.Logger
}

// Save responds with a backup of the current state.
func (h *Handler) Save(w http.ResponseWriter, r *http.Request) {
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

// Restore restores the uploaded backup.
func (h *Handler) Restore(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet { // the command of v0.4.0 asks this way whether it may upload a large backup
		admin.WriteJSON(w, http.StatusOK, struct{}{})
		return
	}
	options, err := holtapi.ParseRestoreOptions(r.URL.Query())
	if err != nil {
		admin.WriteStatus(w, http.StatusBadRequest, err.Error())
		return
	}
	h.Log.Warn("restoring a snapshot", "from", r.RemoteAddr)
	done, err := h.Restorer.Restore(r.Context(), http.MaxBytesReader(w, r.Body, maxFile), options)
	if err != nil {
		h.Log.Error("could not restore the snapshot", "error", err)
		handlerErrors.Respond(w, nil, err)
		return
	}
	h.Log.Warn("a snapshot was restored", "objects", done.Objects, "before", done.Before, "snapshot", done.Snapshot, "after", done.After)
	if done.Backup != nil {
		h.Log.Info("the state from before the restore is saved", "path", done.Backup.Path)
	}
	admin.WriteJSON(w, http.StatusOK, done)
}

// Preview responds with what a restore of the uploaded backup would do to volumes.
func (h *Handler) Preview(w http.ResponseWriter, r *http.Request) {
	plan, err := h.Restorer.Preview(r.Context(), http.MaxBytesReader(w, r.Body, maxFile))
	handlerErrors.Respond(w, plan, err)
}

// List answers with the backups on this server's disk.
func (h *Handler) List(w http.ResponseWriter, r *http.Request) {
	entries, err := h.Restorer.files.List()
	if err != nil {
		handlerErrors.Write(w, err)
		return
	}
	admin.WriteJSON(w, http.StatusOK, entries)
}

// SealedAdvice is the next step after ErrSealed.
const SealedAdvice = "pass --keyring with a file from holt keys export that contains the key"

var handlerErrors = admin.Errors{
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
