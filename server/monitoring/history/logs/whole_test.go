package logs_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/monitoring/history/logs"
)

const all = shop + "&all=true"

func search(text string) string { return shop + "&search=" + url.QueryEscape(text) }

func (c *cluster) wantEnd(got holtapi.LogBatch, incomplete bool) {
	c.Helper()
	if !got.Last || got.Failed || got.Incomplete != incomplete {
		c.Errorf("the stream ends with last=%v, failed=%v and incomplete=%v", got.Last, got.Failed, got.Incomplete)
	}
}

func TestSearchAndDownloadCoverTheWholeLog(t *testing.T) {
	inCluster(t, 2, func(c *cluster) {
		a := c.pod("a", "n1")
		gone := c.pod("gone", "n2")
		c.print(a, "main", 0, "Error(1)")
		c.print(gone, "main", 0, "error(2)")
		c.delete(gone)
		c.print(a, "side", 0, "error(3)")
		c.print(a, "main", 1, strings.Repeat("ok\n", 25_000)+"end")

		c.wantEnd(c.open(search("ERROR(")).want("Error(1) error(2)* error(3)"), false)
		c.wantEnd(c.open(search("error(")+"&tail=1").want("error(3)"), false)
		c.wantEnd(c.open(search("err.r")).want(""), false)
		c.wantEnd(c.open(all+"&container=side").want("error(3)"), false)
		whole := "a gone* Error(1) error(2)* error(3) " + strings.Repeat("ok ", 25_000) + "end"
		c.wantEnd(c.open(all).want(whole), false)
	})
}

func TestSearchAndDownloadWaitForNodesAndReportSilentOnes(t *testing.T) {
	for _, query := range []string{search("line"), all} {
		inCluster(t, 2, func(c *cluster) {
			c.pod("line1", "n2")
			c.pod("line2", "n1")
			c.nodes["n2"].delay.Store(int64(3 * time.Second))
			w := c.open(query)
			pass(6 * time.Second)
			c.wantEnd(w.want("line1 line2"), false)

			c.nodes["n2"].delay.Store(int64(time.Hour))
			w = c.open(query)
			pass(time.Minute)
			notes := []string{"n2 is not responding"}
			if query == all {
				notes = append(notes, "lines from n2 are missing: it sent nothing for 30s")
			}
			c.wantEnd(w.want("line2", notes...), true)
		})
	}
}

func TestAnAnswerThatStopsEarlyIsIncomplete(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		c.pod("a", "n1")
		c.nodes["n1"].answer = "{}\n" + `{"searched":true,"timedOut":true}` + "\n"
		c.wantEnd(c.open(search("a")).want("", "the search on n1 stopped after 7s"), true)
		for answer, note := range map[string]string{
			"":             "its answer broke off",
			`{"source":1}`: "invalid response",
			`{"error":"EIO"}` + "\n" + `{"end":true}`: "the log of a cannot be read: EIO",
		} {
			c.nodes["n1"].answer = `{"text":"first"}` + "\n" + answer
			c.wantEnd(c.open(all).want("first", note), true)
		}
	})
}

func TestADownloadEndsWithThePermission(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		c.print(c.pod("a", "n1"), "main", 0, strings.Repeat("secret\n", 20_000))
		w := c.open(all)
		c.only.Store(new("b"))
		if got := w.after(time.Second, "may not get pods/log"); !got.Failed || len(got.Lines) > 5000 {
			c.Errorf("got %d lines, and failed=%v", len(got.Lines), got.Failed)
		}
	})
}

func TestSearchesAndDownloadsAreShared(t *testing.T) {
	for _, query := range []string{search("a"), all} {
		inCluster(t, 1, func(c *cluster) {
			c.pod("a", "n1")
			handler := logs.New(c.cfg)
			c.nodes["n1"].delay.Store(int64(time.Hour))
			var last *client
			for range 7 { // two run, and four wait
				last = c.openAs(handler, auth.User{Name: "hog"}, query)
			}
			if requests := c.nodes["n1"].requests.Load(); last.Code != http.StatusTooManyRequests || requests != 2 {
				c.Errorf("the last request gets %d, and the node has had %d", last.Code, requests)
			}
			c.nodes["n1"].delay.Store(0)
			c.openAs(handler, auth.User{Name: "ann"}, query).want("a")
			c.openAs(handler, auth.User{Name: "hog"}, shop).want("a")
		})
	}
}

func TestASearchCoversMorePodsThanATail(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		for i := range 60 {
			c.delete(c.pod(fmt.Sprint("gone", i), "n1"))
			pass(time.Second)
		}
		c.wantEnd(c.open(search("gone0")).want("gone0*"), false)
	})
}

func TestASelectorFindsExistingPods(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		const byLabel = "namespace=ns&selector=tier%3Dweb"
		web := func(name string) {
			meta := owned(name, "batch/v1", "Job", name)
			meta.Labels["tier"] = "web"
			c.start(meta, "n1")
		}
		web("a")
		c.pod("other", "n1")
		w := c.open(byLabel + "&follow=true")
		w.want("a")
		web("b")
		w.want("b")
		c.wantEnd(c.open(byLabel+"&search=b").want("b"), false)
		c.open("namespace=ns&selector=typo").want("", "check the selector")
		c.only.Store(new("a"))
		if code := c.open(byLabel).Code; code != http.StatusForbidden {
			c.Errorf("a user who may not list pods gets %d", code)
		}
	})
}
