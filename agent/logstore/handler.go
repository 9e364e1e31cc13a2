package logstore

import (
	"bufio"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

const maxRequest = 1 << 20

// Handler serves the paths of package podlogs, and authorizes nothing. living lists the pods that are not retired yet.
func (s *Store) Handler(living func() []podlogs.Pod) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+podlogs.FindPath, func(w http.ResponseWriter, r *http.Request) {
		var find podlogs.Find
		if decode(w, r, &find) {
			send(w, s.Find(find, living())...)
		}
	})
	mux.HandleFunc("POST "+podlogs.ReadPath, func(w http.ResponseWriter, r *http.Request) {
		var read podlogs.Read
		if decode(w, r, &read) {
			read.Limit = podlogs.Limit{Lines: min(read.Limit.Lines, podlogs.MaxLines), Bytes: min(read.Limit.Bytes, podlogs.MaxBytes)}
			answer := s.Read(r.Context(), read)
			send(w, answer.Progress...)
			send(w, answer.Summary)
			send(w, answer.Lines...)
		}
	})
	mux.HandleFunc("POST "+podlogs.DumpPath, func(w http.ResponseWriter, r *http.Request) {
		var read podlogs.Read
		if !decode(w, r, &read) {
			return
		}
		buffered := bufio.NewWriterSize(w, 32<<10)
		defer buffered.Flush() // if this fails, the server misses the last entry and reports that
		out := json.NewEncoder(buffered)
		for entry := range s.Dump(r.Context(), read) {
			if out.Encode(entry) != nil {
				return // the server has disconnected
			}
		}
	})
	return mux
}

// Find returns the matching pods among the living and the deleted pods. A pod that is being retired may come twice. A
// deleted pod whose file cannot be read is left out.
func (s *Store) Find(find podlogs.Find, living []podlogs.Pod) []podlogs.Pod {
	s.mu.Lock()
	entries := slices.Clone(s.entries)
	s.mu.Unlock()
	pods := slices.Clone(living)
	for _, e := range entries {
		if e.namespace != find.Namespace || e.removed.Before(find.Since) {
			continue
		}
		if pod, err := s.describe(e.name); err == nil {
			pods = append(pods, pod)
		} else if !errors.Is(err, os.ErrNotExist) {
			s.log.Warn("failed to read the logs of a deleted pod", "error", err)
		}
	}
	return slices.DeleteFunc(pods, func(p podlogs.Pod) bool {
		owned := slices.ContainsFunc(find.Owners, func(prefix string) bool { return strings.HasPrefix(p.Owner.Name, prefix) })
		return p.Namespace != find.Namespace || (p.Name != find.Name && !owned)
	})
}

// decode reads the request body into a value. If that fails, it responds with 400 and returns false.
func decode(w http.ResponseWriter, r *http.Request, into any) bool {
	w.Header().Set("Content-Type", "application/x-ndjson")
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(into)
	if err != nil {
		http.Error(w, "the request is invalid: "+err.Error(), http.StatusBadRequest)
	}
	return err == nil
}

func send[T any](w http.ResponseWriter, values ...T) {
	out := json.NewEncoder(w)
	for _, v := range values {
		if out.Encode(v) != nil {
			return // the server has disconnected
		}
	}
}
