package harness

import (
	"net/http"
	"time"
)

// StartSteadyLoad is StartLoad through the caller's client, and holds its rate however many requests are waiting. It
// therefore counts every request that an outage costs. The client needs a timeout, which bounds the requests in flight.
func StartSteadyLoad(client *http.Client, rate int, url string) *Load {
	l := &Load{client: client, started: time.Now(), stop: make(chan struct{})}
	l.report = Report{Versions: map[string]int{}, Pods: map[string]int{}}
	interval := time.Second / time.Duration(rate)
	l.done.Go(func() {
		for due := l.started; ; due = due.Add(interval) {
			select {
			case <-l.stop:
				return
			case <-time.After(time.Until(due)):
				l.done.Go(func() { l.send(url) })
			}
		}
	})
	return l
}
