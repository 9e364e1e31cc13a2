package series

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/monitoring/history/series/table"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
)

// Path answers a GET with Charts. The parameter range is hour or day, and subject may be repeated.
const Path = "/holt/v1/history/metrics"

const (
	maxSubjects    = 200
	requestTimeout = time.Minute
)

// limits restrict the concurrent queries on one server. The shares apply to each user.
var limits = fairness.Limits{Seats: 8, Share: 2, Reserve: 2, Queue: 256, QueueShare: 64, Wait: 10 * time.Second}

var ranges = map[string]table.Range{"hour": table.Hour, "day": table.Day}

// Charts has the series of the known subjects that the user may read.
type Charts struct {
	// Begins is the beginning of the history, and Start that of each series' first step.
	Begins      time.Time      `json:"begins"`
	Start       time.Time      `json:"start"`
	StepSeconds int            `json:"stepSeconds"`
	Series      []table.Series `json:"series"`
	// Notes explain what is missing from the history. They never mention an object.
	Notes []string `json:"notes,omitempty"`
}

// Serve serves Path to an authenticated user. If the history is off or too many queries are in progress, admit writes the
// error response instead of calling the function.
func (h *History) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	h.admit(w, r, user, func() {
		over, names, err := parseQuery(r.URL.RawQuery)
		if err != nil {
			admin.WriteStatus(w, http.StatusBadRequest, err.Error())
			return
		}
		h.queried.Store(new(time.Now()))
		signal(h.wake)
		admin.WriteJSON(w, http.StatusOK, h.charts(over, names, rights.Of(r.Context(), h.cfg.Authz, user)))
	})
}

// admit calls serve, or answers with an error.
func (h *History) admit(w http.ResponseWriter, r *http.Request, user auth.User, serve func()) {
	if h.cfg.Off {
		admin.WriteStatus(w, http.StatusNotFound, "this server keeps no history of metrics; to turn it on, remove --history=false and restart the server")
		return
	}
	leave, ok := admin.SeatOfGet(w, r, h.gate, user, "too many metrics queries are in progress: try again in a moment")
	if !ok {
		return
	}
	defer leave()
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(requestTimeout)) // fails only on a closed connection
	serve()
}

func parseQuery(raw string) (over table.Range, names []string, err error) {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return over, nil, fmt.Errorf("percent-encode the parameters: %w", err)
	}
	for key := range query {
		if key != "range" && key != "subject" {
			return over, nil, fmt.Errorf("unknown parameter %.40q; use \"range\" or \"subject\"", key)
		}
	}
	over, known := ranges[cmp.Or(query.Get("range"), "hour")]
	if !known {
		return over, nil, fmt.Errorf("unknown range %.40q; use \"hour\" or \"day\"", query.Get("range"))
	}
	names = query["subject"]
	if len(names) > maxSubjects {
		return over, nil, fmt.Errorf("a query can have at most %d subjects; split it up", maxSubjects)
	}
	return over, names, nil
}

func (h *History) charts(over table.Range, names []string, may rights.May) Charts {
	v := h.cfg.View()
	last := h.last.Load()
	end := h.cfg.Now()
	if age := end.Sub(last.until); age > -time.Second && age < 2*restingPeriod(last.nodes) {
		end = last.until.Add(-time.Second) // do not show the time since the last sample as a gap
	}
	begins, full := h.table.Times()
	c := Charts{Begins: slices.MaxFunc([]time.Time{begins, table.Day.Start(end)}, time.Time.Compare).UTC(),
		Start: over.Start(end).UTC(), StepSeconds: int(over.Step.Seconds()), Series: []table.Series{}}
	allowed := func(key fsm.Key, uid types.UID) bool {
		return uid == namespaceUID(v, key.Namespace) &&
			(may("list", fsm.Key{Resource: key.Resource, Namespace: key.Namespace}) || may("get", key))
	}
	for i, name := range names {
		if !slices.Contains(names[:i], name) {
			c.Series = append(c.Series, h.table.Read(name, over, end, allowed)...)
		}
	}
	c.Notes = notes(last, full.After(c.Start), slices.ContainsFunc(names, table.HasTraffic))
	return c
}

func notes(last *outcome, full, traffic bool) (all []string) {
	if full {
		all = append(all, fmt.Sprintf("The history of metrics has reached its limit of %d MiB, so some charts are missing. "+
			"Charts of pods and deleted objects are dropped first, followed by those in the largest namespace.", table.MaxBytes>>20))
	}
	if period := restingPeriod(last.nodes); period > time.Minute {
		all = append(all, fmt.Sprintf("In a cluster of this size, metrics are collected every %d minutes.", period/time.Minute))
	}
	if traffic && last.uncounted > 0 && !last.first {
		all = append(all, "Traffic from some nodes is missing, because their agents are not responding.")
	}
	return all
}
