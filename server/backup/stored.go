package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/forward"
)

// Stored responds with a backup from this server's disk, or with the list of them.
func (h *Handler) Stored(w http.ResponseWriter, r *http.Request) {
	name := r.URL.Query().Get("name")
	if name == "" {
		h.List(w, r)
		return
	}
	f, err := h.Restorer.files.open(name)
	if errors.Is(err, ErrNotStored) {
		server := h.Saver.here.Server
		err = fmt.Errorf("%w on server %s; to see its backups, run: holt snapshot list --from-server %[2]s", err, server)
	}
	if err != nil {
		handlerErrors.Write(w, err)
		return
	}
	defer f.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	// It is too late for an error status, but a truncated file lacks its checksum, so the client notices.
	if _, err := io.Copy(&deadlineWriter{w, http.NewResponseController(w)}, f); err != nil {
		h.Log.Warn("could not finish sending a stored backup", "to", r.RemoteAddr, "error", err)
	}
}

// locateStored finds the server whose backups a request asks for, because a client may be able to reach only one server.
func (h *Handler) locateStored(w http.ResponseWriter, r *http.Request, _ auth.User) (*forward.Target, bool) {
	server := r.URL.Query().Get("server")
	if server == h.Saver.here.Server {
		return nil, true
	}
	var names []string
	for _, member := range h.Members() {
		if member.Name == server {
			return &forward.Target{Name: "server " + server, Address: member.Address, Advice: "start it, or copy the file from its disk"}, true
		}
		names = append(names, member.Name)
	}
	admin.WriteStatus(w, http.StatusBadRequest, fmt.Sprintf("cannot find the server %q; the servers are %s", server, strings.Join(names, ", ")))
	return nil, false
}

// ListOf is like List, but for the server with this name.
func (c *Client) ListOf(ctx context.Context, server string) ([]Entry, error) {
	var entries []Entry
	query := url.Values{"server": {server}}
	err := c.client.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathStoredSnapshot, Query: query.Encode()}, &entries)
	return entries, err
}

// FetchStored downloads a backup from a server's disk to a temporary file, and calls use with the path of that file.
func (c *Client) FetchStored(ctx context.Context, server, name string, use func(path string) error) error {
	if name == "" {
		return fmt.Errorf("the name of the backup is empty; to see the names, run: holt snapshot list --from-server %s", server)
	}
	dir, err := os.MkdirTemp("", "holt-backup-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) // a failure only leaves a private temporary directory behind
	path := filepath.Join(dir, "backup")
	err = c.client.Download(ctx, client.Download{
		Path:       holtapi.PathStoredSnapshot,
		Query:      url.Values{"server": {server}, "name": {name}}.Encode(),
		Restarting: c.Repeating,
		Receive: func(body io.Reader) error {
			_, err := receive(c.Progress.Reader("downloading", body, 0), path)
			return err
		},
	})
	if err != nil {
		return fmt.Errorf("download %s: %w", name, err)
	}
	return use(path)
}
