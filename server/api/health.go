package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/version"

	"github.com/holt-project/holt/server/transport/forward"
)

// openPaths serves the paths that need no authentication: the version and the health checks.
type openPaths struct {
	leadership forward.Leadership // nil while the server opens its data directory
	start      Start
	release    version.Info
	out        *responder
}

// check is one aspect of health.
type check struct {
	name   string
	passes func() bool
}

// checks returns the checks of the health endpoint at root, in the order in which they are reported.
func (p *openPaths) checks(root string) []check {
	ping := check{"ping", func() bool { return true }}
	if root == "/readyz" {
		return []check{ping, {"leader", p.hasLeader}, {"caught-up", p.caughtUp}}
	}
	return []check{ping}
}

// handler returns the handler of path, or nil if the path is not one of them.
func (p *openPaths) handler(path string) http.HandlerFunc {
	if path == "/version" || path == "/version/" {
		return p.version
	}
	for _, root := range []string{"/healthz", "/livez", "/readyz"} {
		if path == root {
			return func(w http.ResponseWriter, r *http.Request) { p.health(w, r, p.checks(root)) }
		}
		name, single := strings.CutPrefix(path, root+"/")
		if !single {
			continue
		}
		for _, c := range p.checks(root) {
			if c.name == name {
				return func(w http.ResponseWriter, r *http.Request) { p.singleCheck(w, r, c) }
			}
		}
	}
	return nil
}

func (p *openPaths) caughtUp() bool { return p.start.checkCaughtUp(canceledContext, 0) == nil }

func (p *openPaths) hasLeader() bool { return p.leadership != nil && hasLeader(p.leadership) }

func (p *openPaths) version(w http.ResponseWriter, r *http.Request) {
	if !p.requireGet(w, r) {
		return
	}
	data, err := json.MarshalIndent(p.release, "", "  ")
	if err != nil {
		p.out.fail(w, r, err)
		return
	}
	w.Header().Set("Content-Type", typeJSON)
	// A failed write means that the client is gone, so there is nothing to report.
	write(w, r, http.StatusOK, [][]byte{data})
}

// health responds with "ok", or with 500 and the checks that failed. It withholds the reasons, because anyone may ask.
func (p *openPaths) health(w http.ResponseWriter, r *http.Request, checks []check) {
	if !p.requireGet(w, r) {
		return
	}
	query := r.URL.Query()
	excluded := map[string]bool{}
	for _, name := range query["exclude"] {
		excluded[name] = true
	}
	ok := true
	report := &strings.Builder{}
	for _, c := range checks {
		switch {
		case excluded[c.name]:
			fmt.Fprintf(report, "[+]%s excluded: ok\n", c.name)
		case c.passes():
			fmt.Fprintf(report, "[+]%s ok\n", c.name)
		default:
			ok = false
			fmt.Fprintf(report, "[-]%s failed: reason withheld\n", c.name)
		}
		delete(excluded, c.name)
	}
	if len(excluded) > 0 {
		fmt.Fprintf(report, "warn: some health checks cannot be excluded: no matches for %s\n", quoted(excluded))
	}
	name := strings.TrimPrefix(r.URL.Path, "/")
	switch {
	case !ok:
		fmt.Fprintf(report, "%s check failed\n", name)
		writeText(w, r, http.StatusInternalServerError, report.String())
	case query.Has("verbose"):
		fmt.Fprintf(report, "%s check passed\n", name)
		writeText(w, r, http.StatusOK, report.String())
	default:
		writeText(w, r, http.StatusOK, "ok")
	}
}

// singleCheck serves the result of one check.
func (p *openPaths) singleCheck(w http.ResponseWriter, r *http.Request, c check) {
	if !p.requireGet(w, r) {
		return
	}
	if c.passes() {
		writeText(w, r, http.StatusOK, "ok")
	} else {
		writeText(w, r, http.StatusInternalServerError, "internal server error: "+c.name+" failed\n")
	}
}

func quoted(names map[string]bool) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(names)) {
		all = append(all, strconv.Quote(name))
	}
	return strings.Join(all, ",")
}

func writeText(w http.ResponseWriter, r *http.Request, code int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	write(w, r, code, [][]byte{[]byte(text)})
}

// requireGet reports whether the method is GET or HEAD. It answers other methods with 405.
func (p *openPaths) requireGet(w http.ResponseWriter, r *http.Request) bool {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return true
	}
	p.out.fail(w, r, statusError(http.StatusMethodNotAllowed, "MethodNotAllowed", "only GET is allowed on %s", r.URL.Path))
	return false
}
