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
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi/snapshotapi"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/admin"
)

// Stored responds with a backup from the disk of any server, or with the list of that server's backups. A client may reach
// only one server, so this server fetches the answer from the other one.
func (h *Handler) Stored(w http.ResponseWriter, r *http.Request) {
	if !h.admit(w, r, http.MethodGet) {
		return
	}
	server := r.URL.Query().Get("server")
	name := r.URL.Query().Get("name")
	switch {
	case server != h.Saver.here.Server:
		h.relay(w, r, server)
	case name == "":
		h.List(w, r)
	default:
		h.sendStored(w, r, name)
	}
}

func (h *Handler) sendStored(w http.ResponseWriter, r *http.Request, name string) {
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
	h.stream(w, r, f)
}

// relay passes the request on to another server.
func (h *Handler) relay(w http.ResponseWriter, r *http.Request, server string) {
	members := h.Members()
	at := slices.IndexFunc(members, func(m consensus.Member) bool { return m.Name == server })
	_, relayed := admin.PeerServer(r)
	if at < 0 || relayed {
		var names []string
		for _, member := range members {
			names = append(names, member.Name)
		}
		admin.WriteStatus(w, http.StatusBadRequest, fmt.Sprintf("cannot find the server %q; the servers are %s", server, strings.Join(names, ", ")))
		return
	}
	request, err := http.NewRequestWithContext(r.Context(), http.MethodGet, "https://"+members[at].Address+r.URL.RequestURI(), nil)
	if err != nil {
		handlerErrors.Write(w, err)
		return
	}
	response, err := h.Forwarder.Transport.RoundTrip(request)
	if err != nil {
		admin.WriteStatus(w, http.StatusBadGateway, fmt.Sprintf("cannot reach server %s: %v; start it, or copy the file from its disk", server, err))
		return
	}
	defer response.Body.Close()
	w.Header().Set("Content-Type", response.Header.Get("Content-Type"))
	w.WriteHeader(response.StatusCode)
	h.stream(w, r, response.Body)
}

// stream copies a response body. It is too late for an error status, but a truncated file lacks its checksum, so the client
// notices.
func (h *Handler) stream(w http.ResponseWriter, r *http.Request, body io.Reader) {
	if _, err := io.Copy(&deadlineWriter{w, http.NewResponseController(w)}, body); err != nil {
		h.Log.Warn("could not finish sending a stored backup", "to", r.RemoteAddr, "error", err)
	}
}

// ListOf is like List, but for the server with this name.
func (c *Client) ListOf(ctx context.Context, server string) ([]Entry, error) {
	var entries []Entry
	query := url.Values{"server": {server}}
	err := c.client.Do(ctx, client.Request{Method: http.MethodGet, Path: snapshotapi.PathStored, Query: query.Encode()}, &entries)
	return entries, explainOldServer(err)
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
		Path:       snapshotapi.PathStored,
		Query:      url.Values{"server": {server}, "name": {name}}.Encode(),
		Restarting: c.Repeating,
		Receive: func(body io.Reader) error {
			_, err := receive(c.Progress.Reader("downloading", body, 0), path)
			return err
		},
	})
	if err != nil {
		return fmt.Errorf("download %s: %w", name, explainOldServer(err))
	}
	return use(path)
}

// explainOldServer replaces the error of a server that lacks the route. The route itself never answers with 404.
func explainOldServer(err error) error {
	if apierrors.IsNotFound(err) {
		return errors.New("--from-server needs servers newer than v0.3.0; copy the file from the server's disk instead")
	}
	return err
}
