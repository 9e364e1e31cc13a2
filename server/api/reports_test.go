package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/server/auth"
)

func TestReportsGiveWayOnABusyServer(t *testing.T) {
	const busy = 10 * time.Millisecond
	agent := auth.User{Name: "system:node:a", Groups: []string{"system:nodes"}}
	for name, c := range map[string]struct {
		user       auth.User
		resource   string
		rowsBefore int
		yield      time.Duration
		want       time.Duration
	}{
		"idle server":       {agent, "pods", 100, 0, 0},
		"pod":               {agent, "pods", 3, busy, 4 * busy},
		"event":             {agent, "events", 3, busy, 4 * busy},
		"overloaded server": {agent, "pods", 3, time.Second, maxReportDelay},
		"node":              {agent, "nodes", 3, busy, 0},
		"user":              {auth.User{Name: "ann"}, "pods", 3, busy, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newReportPacer()
				p.yield = func() { time.Sleep(c.yield) }
				defer time.Sleep(time.Minute) // for the other reports
				for range c.rowsBefore * cap(p.yielding) {
					go p.wait(&request{user: agent, info: RequestInfo{Resource: "pods"}})
				}
				synctest.Wait()
				began := time.Now()
				p.wait(&request{user: c.user, info: RequestInfo{Resource: c.resource}})
				if time.Since(began) != c.want {
					t.Errorf("the write waited for %s, want %s", time.Since(began), c.want)
				}
			})
		})
	}
}
