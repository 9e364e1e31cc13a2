package live

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
	"github.com/holt-project/holt/server/transport/jsonstream"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// Path streams summary.Update. The parameter namespace narrows the stream.
const Path = "/holt/v1/console/live"

// limits bound the streams of one server. A share is that of one user.
var limits = fairness.Limits{Seats: 256, Share: 64, Reserve: 16}

// Config has the parts of a server that the hub reads. All are required.
type Config struct {
	Cluster summary.Cluster
	Store   *fsm.Store
	Kinds   *kinds.Registry
	Authz   auth.Rules
	// UnreachableSeconds is the toleration that admission gives replicas.
	UnreachableSeconds int64
	// Listeners translates the sites.
	Listeners func(fsm.View) []routing.Listener
	// Members must answer at once, in a stable order. Servers and Measure ask other machines.
	Members func() []Member
	Servers func(context.Context) []holtapi.ServerStatus
	Measure func(context.Context, []*corev1.Node, collector.Detail) map[string]*nodestats.Summary
	// Sites, Diagnoses and Webhooks are as in overview.Input.
	Sites     []sitefeed.Source
	Diagnoses diagnosis.Config
	Webhooks  overview.Webhooks
	Log       *slog.Logger
}

// Member is a server as Raft and gossip know it.
type Member struct {
	Name, Address string
	Role          summary.Role
	// AgentAlive is about the agent of the same name.
	Alive, AgentAlive bool
}

// Hub serves Path.
type Hub struct {
	cfg     Config
	streams *fairness.Streams

	mu      sync.Mutex
	viewers int
	run     *run // nil without viewers
}

// New creates a Hub. It does no work until the first viewer connects.
func New(cfg Config) *Hub { return &Hub{cfg: cfg, streams: fairness.NewStreams(limits)} }

// Serve answers the request of an authenticated user.
func (h *Hub) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	namespace := r.URL.Query().Get("namespace")
	if namespace != "" && len(validation.IsDNS1123Label(namespace)) > 0 {
		admin.WriteStatus(w, http.StatusBadRequest, "the namespace parameter is invalid: specify one namespace, or leave it out")
		return
	}
	const busy = "too many consoles are open on this server: close some browser tabs, or use another server"
	seated, leave, ok := admin.StreamOfGet(w, r, h.streams, user, busy)
	if !ok {
		return
	}
	defer leave()
	// An evicted stream just ends. The console then reconnects, and shows the message above until there is room.
	jsonstream.Serve(w, r.WithContext(seated), func(ctx context.Context, send jsonstream.Send) {
		running := h.join()
		defer h.leave()
		select {
		case <-running.ready:
			v := viewer{board: running.board, access: access{ctx: ctx, cfg: &h.cfg, user: user, scope: namespace}}
			v.stream(ctx, send)
		case <-ctx.Done():
		}
	})
}

func (h *Hub) join() *run {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.viewers++
	if h.run == nil {
		ctx, cancel := context.WithCancel(context.Background())
		r := &run{Config: &h.cfg, board: newBoard(), ready: make(chan struct{}), cancel: cancel}
		r.wg.Go(func() { r.start(ctx) })
		h.run = r
	}
	return h.run
}

// leave unregisters a viewer. The last viewer stops the run and waits for it, after releasing mu, so that no goroutine
// outlives the server's requests.
func (h *Hub) leave() {
	h.mu.Lock()
	h.viewers--
	if h.viewers == 0 {
		h.run.cancel()
		defer h.run.wg.Wait()
		h.run = nil
	}
	h.mu.Unlock()
}

// run is the hub's state from the first viewer to the last.
type run struct {
	*Config
	board  *board
	ready  chan struct{} // closed after the first pass of all sources
	cancel context.CancelFunc
	wg     sync.WaitGroup

	usage   latest[summary.Usage]
	answers latest[answers]
	report  latest[overview.Result]
	refused latest[map[podPort]bool]
	hosts   latest[map[fsm.Key][]appHost] // by app
}

func (r *run) start(ctx context.Context) {
	r.wg.Go(func() { repeat(ctx, r.measure) })
	var first sync.WaitGroup
	for _, inOrder := range [][]*source{{r.siteSource(), r.appSource()}, {r.podSource()}, {r.machineSource(), r.volumeSource(), r.otherSource()}} {
		first.Go(func() {
			for _, s := range inOrder { // apps need the hosts of sites
				s.items = map[fsm.Key][]*item{}
				s.due = map[fsm.Key]time.Time{}
				s.step(ctx, r)
				r.wg.Go(func() { s.follow(ctx, r) })
			}
		})
	}
	first.Wait()
	close(r.ready)
	r.askServers(ctx)
	r.wg.Go(func() { repeat(ctx, r.buildReport) })
	for sleep.For(ctx, serverInterval) {
		r.askServers(ctx)
	}
}
