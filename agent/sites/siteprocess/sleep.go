package siteprocess

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/fxamacker/cbor/v2"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

const (
	// activityTimeout is shorter than the time for which the leader waits.
	activityTimeout = time.Second
	maxActivitySize = 256
)

// SetMark replaces the sleep mark of a Service.
func (s *Supervisor) SetMark(service types.NamespacedName, mark appsleep.Mark) {
	s.mu.Lock()
	isKnown := s.marks[service] == mark
	s.mu.Unlock()
	if isKnown {
		return
	}
	s.change(func() {
		s.marks[service] = mark
		if mark == "" {
			delete(s.marks, service)
		}
	})
}

// Activity returns the result of httpproxy.Proxy.Activity.
func (s *Supervisor) Activity(targets []appsleep.Target) ([]*appsleep.Activity, error) {
	if len(targets) == 0 {
		return nil, nil
	}
	conn, err := s.ask(order{ActivityOf: targets}, activityTimeout)
	if err != nil {
		return nil, fmt.Errorf("ask the site process: %w", err)
	}
	defer conn.Close()
	return readActivity(conn, len(targets))
}

func readActivity(child io.Reader, count int) ([]*appsleep.Activity, error) {
	decoder := childDecoding.NewDecoder(bufio.NewReader(io.LimitReader(child, int64(count)*maxActivitySize)))
	all := make([]*appsleep.Activity, count)
	for i := range all {
		if err := decoder.Decode(&all[i]); err != nil {
			return nil, fmt.Errorf("read the site process's activity: %.200s", err)
		}
		// The count is added to that of the Service proxy, and must not be able to cancel it.
		if a := all[i]; a != nil && (a.Open < 0 || a.Open > math.MaxInt32) {
			return nil, fmt.Errorf("the site process reported %d open requests", a.Open)
		}
	}
	return all, nil
}

func (c *child) writeActivity(encoder *cbor.Encoder, targets []appsleep.Target) {
	for _, activity := range c.proxy.Activity(targets) {
		if encoder.Encode(activity) != nil {
			return // the agent notices the missing entries
		}
	}
}

func (c *child) requestWake(request appsleep.WakeRequest) {
	_ = c.send(report{Wake: &request}) // without its agent, the child is about to exit
}
