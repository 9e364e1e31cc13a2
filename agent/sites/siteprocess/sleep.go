package siteprocess

import (
	"bufio"
	"fmt"
	"io"
	"time"

	"github.com/fxamacker/cbor/v2"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/appsleep"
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

// Activity returns the result of httpproxy.Proxy.Activity for each Service.
func (s *Supervisor) Activity(services []types.NamespacedName) ([]*appsleep.Activity, error) {
	all := make([]*appsleep.Activity, len(services))
	if len(services) == 0 {
		return all, nil
	}
	conn, err := s.ask(order{ActivityOf: services}, activityTimeout)
	if err != nil {
		return nil, fmt.Errorf("ask the site process: %w", err)
	}
	defer conn.Close()
	decoder := childDecoding.NewDecoder(bufio.NewReader(io.LimitReader(conn, int64(len(services))*maxActivitySize)))
	for i := range all {
		if err := decoder.Decode(&all[i]); err != nil {
			return nil, fmt.Errorf("read the site process's activity: %.200s", err)
		}
	}
	return all, nil
}

func (c *child) writeActivity(encoder *cbor.Encoder, services []types.NamespacedName) {
	for _, service := range services {
		if encoder.Encode(c.proxy.Activity(service)) != nil {
			return // the agent notices the missing entries
		}
	}
}

func (c *child) requestWake(request appsleep.WakeRequest) {
	_ = c.send(report{Wake: &request}) // without its agent, the child is about to exit
}
