package siteprocess

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// Reading the counters fails when it exceeds any of these limits. A server waits longer than countersTimeout, so it still
// gets the node's other statistics.
const (
	countersTimeout  = 4 * time.Second
	maxCounters      = 40_000
	maxCountersBytes = 6 << 20
	// maxCount keeps the servers' sums from overflowing.
	maxCount = 1 << 48
)

// writeCounters runs in the child. A null ends the list, so the agent notices if the child dies halfway.
func (c *child) writeCounters(encoder *cbor.Encoder, endpointsOf string) {
	counters := c.proxy.Counters()
	if endpointsOf != "" {
		counters = c.proxy.EndpointCounters(endpointsOf)
	}
	for counter := range counters {
		if encoder.Encode(counter) != nil {
			return
		}
	}
	_ = encoder.Encode(nil) // the agent logs an incomplete list
}

// Counters returns the requests of all routes.
func (s *Supervisor) Counters() ([]nodestats.Counter, error) {
	return s.askForCounters(order{Counters: true}, isRouteCounter)
}

// EndpointCounters returns the requests to each endpoint in a namespace.
func (s *Supervisor) EndpointCounters(namespace string) ([]nodestats.Counter, error) {
	return s.askForCounters(order{Counters: true, EndpointsOf: namespace}, isEndpointCounter)
}

func (s *Supervisor) askForCounters(o order, isValid func(*nodestats.Counter) bool) ([]nodestats.Counter, error) {
	conn, err := s.ask(o, countersTimeout)
	if err != nil {
		return nil, fmt.Errorf("ask the site process: %w", err)
	}
	defer conn.Close()
	return readCounters(conn, isValid)
}

func readCounters(child io.Reader, isValid func(*nodestats.Counter) bool) ([]nodestats.Counter, error) {
	decoder := childDecoding.NewDecoder(bufio.NewReader(io.LimitReader(child, maxCountersBytes)))
	var all []nodestats.Counter
	for len(all) <= maxCounters {
		var c *nodestats.Counter
		switch err := decoder.Decode(&c); {
		case err != nil:
			return nil, fmt.Errorf("read the site process's counters (limit %d MiB): %.200s", maxCountersBytes>>20, err)
		case c == nil:
			return all, nil
		case c.Path == nodestats.NoPath && len(all) == maxCounters:
			return all, nil // these follow the routes' counters, and must not crowd them out
		case c.Kind == nodestats.KindService:
			return nil, errors.New("the site process sent a Service's traffic counter, which only the agent may report")
		case !hasValidOutcomes(c.Traffic) || !isValid(c):
			return nil, errors.New("the site process sent an invalid counter")
		}
		all = append(all, *c)
	}
	return nil, fmt.Errorf("the sites have more than %d routes", maxCounters)
}

func hasValidOutcomes(t nodestats.Traffic) bool {
	for outcome, count := range t.Outcomes {
		if !outcome.IsKnown() || count > maxCount {
			return false
		}
	}
	return t.Failed == t.Outcomes.Sum(nodestats.Outcome.IsFailure) && t.Failed <= t.Total && t.Total <= maxCount
}

func isRouteCounter(c *nodestats.Counter) bool { return c.Started == 0 && c.Open == nodestats.Open{} }

func isEndpointCounter(c *nodestats.Counter) bool {
	address, err := netip.ParseAddr(c.Host)
	hasOnlyAddress := err == nil && address.Zone() == "" && c.Target == nodestats.Target{Host: c.Host}
	outcomesFit := c.Outcomes.Sum(nodestats.Outcome.IsKnown) <= c.Total
	waitingFits := c.Started >= c.Total && c.Started-c.Total <= math.MaxInt32
	openFits := c.Open.Requests <= math.MaxInt32 && c.Open.Connections == 0 // only the agent counts connections
	return hasOnlyAddress && outcomesFit && waitingFits && openFits
}
