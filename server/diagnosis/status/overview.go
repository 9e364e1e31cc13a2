package status

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/holtapi/statusapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// overviewTimeout bounds each wait for other servers.
const overviewTimeout = 2 * time.Second

// Overview serves the report of holt status. The API admits only users that may list all resources.
func (r *Reporter) Overview(sites []sitefeed.Source, diagnoses diagnosis.Config, webhooks overview.Webhooks, peers http.RoundTripper) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+statusapi.Path, func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := context.WithTimeout(req.Context(), overviewTimeout)
		defer cancel()
		var wg sync.WaitGroup
		wg.Go(func() { _ = r.cfg.Raft.Linearize(ctx) }) // without a leader the report shows this server's state
		servers := r.Servers(req.Context(), peers)
		wg.Wait()
		leader, _, _ := r.cfg.Raft.Leader()
		starting := stillStarting(r.cfg.Raft) != nil
		admin.WriteJSON(w, http.StatusOK, overview.Build(req.Context(), overview.Input{Server: r.cfg.Name, Leader: leader, Servers: servers,
			Starting: starting, View: r.cfg.Store.View(), Sites: sites, Diagnoses: diagnoses, Webhooks: webhooks, Now: time.Now()}))
	})
	return mux
}

// Servers asks all servers for their state. It waits a few seconds for a server that does not answer.
func (r *Reporter) Servers(ctx context.Context, peers http.RoundTripper) []statusapi.Server {
	members := r.cfg.Raft.Group().Observe(ctx)
	var last uint64
	for _, m := range members {
		if m.Health != nil {
			last = max(last, m.Health.Last)
		}
	}
	servers := make([]statusapi.Server, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		out := &servers[i]
		*out = statusapi.Server{Name: m.Name, Voter: m.Voter, Alive: m.Health != nil}
		if !out.Alive {
			continue
		}
		out.Lag = last - min(last, m.Health.Applied)
		wg.Go(func() {
			st, ok := fetchStatus(ctx, peers, m.Address)
			if ok {
				out.Version = cmp.Or(st.Version, "older")
				out.BackupSeconds = st.BackupSeconds
				out.Problems = st.Problems
				out.Elections = st.Elections
			}
			if ok && st.Backups != nil {
				out.LastBackup = st.Backups.Newest
				out.BackupError = st.Backups.Error
				if copies := st.Backups.S3; copies != nil {
					out.S3Folder = copies.Dir
					out.LastS3Backup = copies.Newest
					out.S3Error = copies.Error
				}
			}
		})
	}
	wg.Wait()
	slices.SortFunc(servers, func(a, b statusapi.Server) int { return cmp.Compare(a.Name, b.Name) })
	return servers
}

// fetchStatus asks another server for its status. Any failure makes ok false, and its cause is dropped.
func fetchStatus(ctx context.Context, peers http.RoundTripper, address string) (st Status, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, overviewTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+join.PathStatus, nil)
	if err != nil {
		return st, false
	}
	resp, err := peers.RoundTrip(req)
	if err != nil {
		return st, false
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return st, false
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&st)
	return st, err == nil
}
