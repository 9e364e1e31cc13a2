package streams

import (
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"strings"

	"golang.org/x/sys/unix"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/agent/shim/crilog"
)

// logDirHandler serves /logs/. The kubelet exposes all of /var/log there. Holt exposes only the pods directory, because the
// machine's other logs reveal more than any permission in the cluster should.
type logDirHandler struct {
	dir string
	log *slog.Logger
}

func (h *logDirHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	path := r.URL.Path
	switch {
	case r.URL.Query().Has("query"):
		writeError(w, apierrors.NewBadRequest("node log queries are not supported; run journalctl on the node"), h.log)
	case path == "/logs/":
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		if _, err := fmt.Fprint(w, "<!doctype html>\n<pre>\n<a href=\"pods/\">pods/</a>\n</pre>\n"); err != nil {
			h.log.Debug("cannot send the directory listing", "error", err)
		}
	case strings.HasPrefix(path, "/logs/pods/"):
		w.Header().Set("Content-Type", "text/plain; charset=utf-8") // a container's output stays text; listings set their own type
		http.StripPrefix("/logs/pods", http.FileServerFS(h)).ServeHTTP(w, r)
	default:
		writeError(w, apierrors.NewNotFound(schema.GroupResource{Resource: "logs"},
			strings.TrimPrefix(path, "/logs/")), h.log)
	}
}

// Open implements fs.FS. It opens only directories and regular files, and follows no link. Every failure to open name below
// the log directory is reported as fs.ErrNotExist, so the client gets a 404. A failure to open the log directory itself is
// returned as it is.
func (h *logDirHandler) Open(name string) (fs.File, error) {
	top, err := os.Open(h.dir)
	if err != nil {
		return nil, err
	}
	defer top.Close()
	f, err := crilog.OpenBelow(top, name, unix.O_DIRECTORY)
	if err != nil {
		f, err = crilog.OpenBelow(top, name, 0) // perhaps it is a regular file
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return f, nil
}
