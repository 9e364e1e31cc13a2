package stats_test

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/stats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

func TestActivity(t *testing.T) {
	ofProxy := func(services []appsleep.Target) []appsleep.Activity {
		all := make([]appsleep.Activity, len(services))
		for i := range all {
			all[i] = appsleep.Activity{Open: 1, Idle: 9, Mark: "asleep-1"}
		}
		return all
	}
	ofSites := func(services []appsleep.Target) (all []*appsleep.Activity, err error) {
		known := map[string]*appsleep.Activity{"held": {Open: 2, Idle: 5, Mark: "asleep-1"}, "behind": {Idle: 20, Mark: appsleep.MarkAwake}}
		for _, service := range services {
			if service.Name == "broken" {
				return nil, errors.New("no answer")
			}
			all = append(all, known[service.Name])
		}
		return all, nil
	}
	handler := stats.Activity(ofProxy, ofSites, slog.New(slog.DiscardHandler))
	longest := `{"Namespace":"` + strings.Repeat("n", 63) + `","Name":"` + strings.Repeat("s", 63) + `"}`
	listOf := func(count int) string { return "[" + strings.Repeat(longest+",", count-1) + longest + "]" }
	for _, c := range []struct {
		body   string
		status int
		answer string
	}{
		{`[{"Name":"held"},{"Name":"behind"},{"Name":"no-site"}]`, 200,
			`[{"open":3,"idle":5,"mark":"asleep-1"},{"open":1,"idle":9},{"open":1,"idle":9,"mark":"asleep-1"}]`},
		{`[]`, 200, `[]`},
		{listOf(appsleep.MaxTargets), 200, `"idle":9`},
		{`[{"Name":"broken"}]`, 503, "no answer"},
		{listOf(appsleep.MaxTargets + 1), 400, "at most 1000"},
		{`[{"Name":"` + strings.Repeat("x", 1<<20) + `"}]`, 400, "JSON list"},
		{``, 400, "JSON list"},
		{`{"Name":"held"}`, 400, "JSON list"},
	} {
		w := httptest.NewRecorder()
		handler(w, httptest.NewRequest(http.MethodPost, appsleep.ActivityPath, strings.NewReader(c.body)))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.answer) {
			t.Errorf("%.60s: got %d %.200s, want %d %s", c.body, w.Code, w.Body, c.status, c.answer)
		}
	}
}
