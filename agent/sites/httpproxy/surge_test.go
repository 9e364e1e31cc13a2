package httpproxy

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/routing"
)

func TestASurgeOfRequestsIsReported(t *testing.T) {
	var notice atomic.Pointer[appsleep.WakeRequest]
	s := newSite(t, Config{Wake: func(r appsleep.WakeRequest) { notice.Store(&r) }})
	s.route(&routing.Rule{Backends: to("web")})
	s.proxy.SetMark(webService, appsleep.MarkAwake) // the requests wait until there is a pod
	var replies []func() reply
	for range 5 {
		replies = append(replies, inBackground(func() reply { return s.get("/") }))
	}
	eventually(t, "the surge is reported before any reading", func() bool { return notice.Load() != nil && s.waiters() == 5 })
	equal(t, "the notice", *notice.Load(), appsleep.WakeRequest{Service: "web", Surge: true})
	notice.Store(nil)
	equal(t, "counters", len(slices.Collect(s.proxy.EndpointCounters(webService.Namespace))), 0)
	eventually(t, "a reading arms the alarm again", func() bool { return notice.Load() != nil })
	equal(t, "open requests", s.activity().Open, 5)
	s.pods("web", echo("new"))
	for _, await := range replies {
		await().want(200)
	}
}
