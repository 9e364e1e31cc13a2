package series_test

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/monitoring/history/series"
)

func TestSumsOverNodes(t *testing.T) {
	inWorld(t, func(w *world) {
		s := w.start()
		n1 := w.samples["n1"]
		n2 := w.samples["n2"]
		other := ofRoute
		deleted := ofRoute
		other.Path = "/other"
		deleted.Name = "deleted"
		n1.Pods["default/on-n2"] = n1.Node // of another node
		n1.Traffic = []nodestats.Traffic{{Target: ofRoute, Total: 540, Latency: [12]uint64{1: 540}}, {Target: deleted, Total: 600},
			{Target: nodestats.Target{Kind: "Service", Namespace: "default", Name: "web"}, Total: 120, Failed: 60}}
		n2.Traffic = []nodestats.Traffic{{Target: other, Total: 60, Failed: 30, Latency: [12]uint64{7: 60}}}
		w.pass(time.Minute)
		n1.Traffic = []nodestats.Traffic{{Target: ofRoute, Total: 600, Latency: [12]uint64{1: 600}}}
		n2.Traffic = nil
		w.pass(time.Minute)
		n1.Traffic = []nodestats.Traffic{{Target: ofRoute}}
		w.pass(2 * time.Minute)
		s.expect("hour", app, "cpu", "1 1 1 1")
		s.expect("hour", "pod/default/on-n2", "memory", "100")
		s.expect("day", "pod/default/on-n2", "memory", "no series")
		s.expect("day", "node/n1", "disk", "7 | 7")
		s.expect("hour", "service/default/web", "connections", "NaN 2 0 0 0")
		s.expect("hour", route, "requests", "NaN 9 10 0 0")
		s.expect("hour", site, "errors", "0.5 0 0 0")
		s.expect("hour", site, "p95", "0.75 0.00975 NaN NaN")
		s.expect("day", site, "requests", "NaN 5 | NaN 10")
		s.expect("day", site, "p50", "0.007632 | 0.007778")
		c := s.charts(administrator, "hour", site, site)
		w.check(len(c.Series) == 4 && len(c.Series[0].Values) == 60 && time.Since(c.Start) == time.Hour && c.Notes == nil, "an hour", c)
	})
}

func TestFailuresGiveGaps(t *testing.T) {
	inWorld(t, func(w *world) {
		s := w.start()
		n2 := w.samples["n2"]
		w.pass(90 * time.Second)
		for _, change := range []func(){
			func() { n2.Traffic[0].Reset = true },
			func() {
				n2.Traffic[0].Reset = false
				n2.Started = true
				n2.Window = time.Second
			},
			func() { w.samples["n2"] = nil },
			func() { ct.EditStatus(w.Cluster, "n2", func(n *corev1.Node) { n.Status.Conditions = nil }) },
			func() { // a new agent has had 60 requests in its first second
				w.addNode("n3")
				w.samples["n3"] = n2
			},
		} {
			change()
			w.pass(time.Minute)
		}
		s.stop()
		s.expect("hour", site, "requests", "2 NaN NaN NaN 1 2")
		s.expect("hour", app, "memory", "200 200 200 NaN 100 100")
		s.expect("hour", "node/n2", "cpu", "0.5 0.5 0.5 NaN NaN NaN")
	})
}

func TestAPodWithoutARateLeavesNoGap(t *testing.T) {
	inWorld(t, func(w *world) {
		s := w.start()
		w.pass(90 * time.Second)
		w.samples["n2"].Pods["default/on-n2"] = nodestats.Use{Memory: new(uint64(100))}
		w.pass(time.Minute)
		s.stop()
		s.expect("hour", app, "cpu", "1 0.5")
	})
}

func TestJumpsOfTheClock(t *testing.T) {
	inWorld(t, func(w *world) {
		var minutes atomic.Int64
		s := w.start(func(c *series.Config) {
			c.Now = func() time.Time { return time.Now().Add(time.Duration(minutes.Load()) * time.Minute) }
		})
		w.pass(25 * time.Hour)
		minutes.Add(2)
		w.pass(time.Minute)
		s.expect("hour", site, "requests", "2 NaN NaN 2")
		minutes.Add(-10)
		w.samples["n2"].Traffic = nil
		w.pass(time.Minute)
		s.expect("hour", site, "requests", strings.Repeat("NaN ", 9)+strings.Repeat("2 ", 50)+"1")
	})
}

func TestQueriesMakeChartsLive(t *testing.T) {
	inWorld(t, func(w *world) {
		s := w.start()
		w.pass(10*time.Minute + 15*time.Second)
		w.check(w.asked == 22, "a request a minute for each node", w.asked)
		s.charts(administrator, "hour")
		w.pass(time.Second)
		w.samples["n1"].Traffic[0].Total = 300
		w.pass(5 * time.Second)
		s.expect("hour", site, "requests", "2 3") // 2 for 15 s, then 6 for 5 s
		w.pass(time.Minute)
		w.asked = 0
		w.pass(10 * time.Minute)
		w.check(w.asked == 20, "a request a minute again", w.asked)
	})
}

func TestALargeClusterIsAskedSlowly(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range 2998 {
			w.addNode(fmt.Sprintf("x%04d", i))
		}
		for i := range 20 {
			w.samples[fmt.Sprintf("x%04d", i)] = nil
		}
		s := w.start()
		for range 599 {
			before := w.asked
			s.charts(administrator, "hour")
			w.pass(time.Second)
			w.check(w.asked-before <= 14, "few requests in a second", w.asked-before)
		}
		w.check(w.asked == 6000 && w.mostOpen == 8, "two rounds on few connections", []int{w.asked, w.mostOpen})
		s.expect("hour", app, "cpu", "1490 1490 1490 1490 1490")
		notes := fmt.Sprint(s.charts(administrator, "hour").Notes)
		w.check(strings.Contains(notes, "12 MiB") && strings.Contains(notes, "5 minutes"), "notes", notes)
	})
}

func TestSeriesNeedTheRightToTheirObject(t *testing.T) {
	inWorld(t, func(w *world) {
		s := w.start()
		w.pass(time.Minute)
		for right, want := range map[string]int{"list pods/other/": 0, "get pods/default/on-n2": 0, "list pods/default/": 2, "get nodes//n1": 3,
			"get statefulsets/default/web": 2, "get services/default/web": 2, "get ingresses/default/web": 4, "list ingresses/default/": 8} {
			c := s.charts(auth.User{Groups: []string{right}}, "hour", app, site, route, "node/n1", "pod/default/on-n1", "service/default/web", "x")
			w.check(len(c.Series) == want, fmt.Sprint(want, " series for ", right), len(c.Series))
		}
		for _, user := range []auth.User{administrator, {Groups: []string{auth.NodesGroup}}, {Groups: []string{auth.ServersGroup}}} {
			w.check(get(s.ServeCopy, user, "").Code == http.StatusForbidden, "no copy", user)
		}
		_, err := w.Propose(t.Context(), []fsm.Op{{Verb: fsm.Delete, Resource: "namespaces", Name: "default"}})
		testkit.Must(t, err)
		w.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "default"}})
		s.expect("hour", app, "cpu", "no series")
		w.pass(time.Minute)
		s.expect("hour", app, "cpu", "NaN 1")
	})
}

func TestBadQueries(t *testing.T) {
	inWorld(t, func(w *world) {
		s := w.start()
		for _, query := range []string{"range=week", "subjects=a", "subject=%", strings.Repeat("subject=node/a&", 201)} {
			w.check(get(s.Serve, administrator, query).Code == http.StatusBadRequest, "400", query)
		}
	})
}

func TestTheFile(t *testing.T) {
	inWorld(t, func(w *world) {
		s := w.start()
		w.pass(2 * time.Minute)
		s.stop()
		w.check(len(s.file()) > 0 && !bytes.Contains(s.file(), []byte("a.test")), "an encrypted file", len(s.file()))
		w.pass(time.Minute)
		s.run()
		w.pass(time.Minute)
		s.expect("hour", site, "requests", "2 2 NaN 2")
		w.check(s.file() == nil && s.log.Len() == 0, "no file and no warning", &s.log)

		s.stop()
		testkit.Must(t, os.Truncate(s.cfg.File, 1000))
		s.run()
		w.pass(time.Minute)
		s.expect("hour", site, "requests", "NaN 2")
		w.check(strings.Contains(s.log.String(), "cannot be read"), "a warning", &s.log)

		s.stop()
		s.cfg.Off = true
		w.asked = 0
		s.run()
		answer := get(s.Serve, administrator, "")
		w.pass(time.Hour)
		s.stop()
		w.check(answer.Code == http.StatusNotFound && strings.Contains(answer.Body.String(), "--history"), "404", answer)
		w.check(s.file() == nil && w.asked == 0, "no file and no request", w.asked)
	})
}

func TestPeersFillGaps(t *testing.T) {
	inWorld(t, func(w *world) {
		peer := w.start()
		w.pass(2 * time.Minute)
		var reachable atomic.Bool
		reachable.Store(true)
		s := w.start(func(c *series.Config) {
			c.Peers = func() []string { return []string{"https://off", "https://peer"} }
			c.Transport = transport(func(out http.ResponseWriter, r *http.Request) {
				if r.Host == "peer" && reachable.Load() {
					peer.ServeCopy(out, r, auth.User{Groups: []string{auth.ServersGroup}, Trusted: true})
				} else {
					http.NotFound(out, r)
				}
			})
		})
		s.expect("hour", site, "requests", "NaN 2 2")
		s.stop()
		w.samples["n2"].Traffic = nil
		w.pass(2 * time.Minute)
		reachable.Store(false)
		s.run()
		s.expect("hour", site, "requests", "2 2 NaN NaN")
		reachable.Store(true)
		w.pass(time.Minute)
		s.expect("hour", site, "requests", "2 2 1 1 1")
		s.expect("day", site, "requests", "1.4 | 2")
	})
}
