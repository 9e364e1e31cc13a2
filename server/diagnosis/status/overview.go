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

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// overviewTimeout bounds each wait for other servers.
const overviewTimeout = 2 * time.Second

// Overview makes the reports of holt status and of the alerts.
type Overview struct {
	Reporter  *Reporter
	Sites     []sitefeed.Source
	Diagnoses diagnosis.Config
	Webhooks  overview.Webhooks
	// Peers reaches the other servers.
	Peers http.RoundTripper
}

// Detail selects what a report includes. See overview.Input.
type Detail struct {
	Complete, WithLogs bool
	BackupOutput       func(*corev1.PersistentVolumeClaim) string
}

// Report makes a report. Without a leader, it shows this server's own state.
func (o Overview) Report(ctx context.Context, detail Detail) *holtapi.Overview {
	cfg := o.Reporter.cfg
	catchingUp, cancel := context.WithTimeout(ctx, overviewTimeout)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { _ = cfg.Raft.Linearize(catchingUp) })
	servers := o.Reporter.Servers(ctx, o.Peers)
	wg.Wait()
	leader, _, _ := cfg.Raft.Leader()
	return &overview.Build(ctx, overview.Input{
		Server:    cfg.Name,
		Leader:    leader,
		Servers:   servers,
		Starting:  stillStarting(cfg.Raft) != nil,
		View:      cfg.Store.View(),
		Sites:     o.Sites,
		Diagnoses: o.Diagnoses,
		Webhooks:  o.Webhooks,
		Now:       time.Now(),
		Complete:  detail.Complete,
		WithLogs:  detail.WithLogs,

		BackupOutput: detail.BackupOutput,
	}).Overview
}

// Handler serves holtapi.PathOverview. The API admits only users that may list all resources.
func (o Overview) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+holtapi.PathOverview, func(w http.ResponseWriter, req *http.Request) {
		report := o.Report(req.Context(), Detail{})
		report.QuoteOutputs()
		admin.WriteJSON(w, http.StatusOK, report)
	})
	return mux
}

// Servers asks all servers for their state. It waits a few seconds for a server that does not answer.
func (r *Reporter) Servers(ctx context.Context, peers http.RoundTripper) []holtapi.ServerStatus {
	members := r.cfg.Raft.Group().Observe(ctx)
	var last uint64
	for _, m := range members {
		if m.Health != nil {
			last = max(last, m.Health.Last)
		}
	}
	servers := make([]holtapi.ServerStatus, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		out := &servers[i]
		*out = holtapi.ServerStatus{Name: m.Name, Voter: m.Voter, Alive: m.Health != nil}
		if !out.Alive {
			continue
		}
		out.Lag = last - min(last, m.Health.Applied)
		wg.Go(func() {
			st, ok := fetchStatus(ctx, peers, m.Address)
			if ok {
				out.Version = st.Version
				out.BackupSeconds = st.BackupSeconds
				out.Problems = st.Problems
				out.Elections = st.Elections
				out.Usage = st.Usage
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
	slices.SortFunc(servers, func(a, b holtapi.ServerStatus) int { return cmp.Compare(a.Name, b.Name) })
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
