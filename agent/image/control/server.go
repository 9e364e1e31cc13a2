package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/agent/image"
)

// progressInterval is how often the caller gets an Update.
const progressInterval = 200 * time.Millisecond

// Update reports the progress of a pull or an import. The last one has Images or Error.
type Update struct {
	// Done and Total are the compressed bytes of a pull. They are zero until the size is known.
	Done  int64 `json:"done,omitempty"`
	Total int64 `json:"total,omitempty"`
	// Images are the images that were pulled or imported.
	Images []image.Image `json:"images,omitempty"`
	Error  string        `json:"error,omitempty"`
}

func socket(runDir string) string { return filepath.Join(runDir, "images", "control.sock") }

// Serve handles holt image commands on a socket in runDir until ctx is canceled, which also cancels their operations.
func Serve(ctx context.Context, runDir string, images *image.Store, log *slog.Logger) error {
	path := socket(runDir)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.Chmod(filepath.Dir(path), 0o700); err != nil { // in case the directory already existed
		return err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // left by an agent that was killed
		return err
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		return err
	}
	h := &handler{images: images}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /images", h.list)
	mux.HandleFunc("DELETE /images", h.remove)
	mux.HandleFunc("POST /pull", h.pull)
	mux.HandleFunc("POST /import", h.importFile)
	server := &http.Server{
		Handler:           mux,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: 10 * time.Second,
	}

	shutdownErr := make(chan error, 1)
	stop := context.AfterFunc(ctx, func() { shutdownErr <- server.Shutdown(context.WithoutCancel(ctx)) })
	err = server.Serve(listener)
	failedBeforeShutdown := stop()
	if failedBeforeShutdown {
		return err
	}
	// Wait for the requests in progress, because the caller may close the store next.
	return <-shutdownErr
}

// handler answers the commands of holt image.
type handler struct{ images *image.Store }

func (h *handler) list(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(h.images.List()) // fails only if the caller has disconnected
}

func (h *handler) remove(w http.ResponseWriter, r *http.Request) {
	if err := h.images.Remove(r.Context(), r.URL.Query().Get("ref")); err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
	}
}

func (h *handler) pull(w http.ResponseWriter, r *http.Request) {
	ref := r.URL.Query().Get("ref")
	progress := func() Update {
		done, total := h.images.Progress(ref)
		return Update{Done: done, Total: total}
	}
	h.runOperation(w, progress, func() ([]image.Image, error) {
		// After an error, runOperation sends only the error and ignores the image.
		img, err := h.images.Pull(r.Context(), ref, image.Auth{})
		return []image.Image{img}, err
	})
}

func (h *handler) importFile(w http.ResponseWriter, r *http.Request) {
	noProgress := func() Update { return Update{} }
	h.runOperation(w, noProgress, func() ([]image.Image, error) {
		path := r.URL.Query().Get("path")
		if !filepath.IsAbs(path) {
			return nil, fmt.Errorf("%q is not an absolute path", path)
		}
		return h.images.ImportFile(r.Context(), path)
	})
}

// runOperation runs do, and streams its progress and then its result to the caller. An error of do is sent in the last
// update.
func (h *handler) runOperation(w http.ResponseWriter, progress func() Update, do func() ([]image.Image, error)) {
	type result struct {
		images []image.Image
		err    error
	}
	done := make(chan result, 1)
	go func() {
		images, err := do()
		done <- result{images, err}
	}()
	ticker := time.NewTicker(progressInterval)
	defer ticker.Stop()
	out := json.NewEncoder(w)
	for {
		select {
		case <-ticker.C:
			// Write errors can be ignored: a disconnect cancels the request's context, and with it the operation.
			_ = out.Encode(progress())
			_ = http.NewResponseController(w).Flush()
		case r := <-done:
			last := Update{Images: r.images}
			if r.err != nil {
				last = Update{Error: r.err.Error()}
			}
			_ = out.Encode(last)
			return
		}
	}
}
