package siteprocess

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

const (
	maxResults    = nodestats.MaxCheckedPaths * nodestats.MaxCheckedPods
	maxCheckBytes = 4 << 20
)

// Check returns the result of httpproxy.Proxy.Check.
func (s *Supervisor) Check(check nodestats.Check) ([]nodestats.CheckResult, error) {
	conn, err := s.ask(order{Check: &check}, nodestats.MaxCheckTime)
	if err != nil {
		return nil, fmt.Errorf("ask the site process: %w", err)
	}
	defer conn.Close()
	return readResults(conn, check)
}

// writeResults runs in the child. A null ends the list, so the agent notices if the child dies halfway.
func (c *child) writeResults(encoder *cbor.Encoder, check nodestats.Check) {
	for _, result := range c.proxy.Check(check) {
		if encoder.Encode(result) != nil {
			return
		}
	}
	_ = encoder.Encode(nil) // the agent reports an incomplete list
}

func readResults(child io.Reader, check nodestats.Check) ([]nodestats.CheckResult, error) {
	decoder := childDecoding.NewDecoder(bufio.NewReader(io.LimitReader(child, maxCheckBytes)))
	var all []nodestats.CheckResult
	for len(all) <= maxResults {
		var result *nodestats.CheckResult
		switch err := decoder.Decode(&result); {
		case err != nil:
			return nil, fmt.Errorf("read the site process's results: %.200s", err)
		case result == nil:
			return all, nil
		case !answers(*result, check):
			return nil, errors.New("the site process sent a result that the check did not ask for")
		}
		all = append(all, *result)
	}
	return nil, fmt.Errorf("the site process sent more than %d results", maxResults)
}

func answers(result nodestats.CheckResult, check nodestats.Check) bool {
	isOfSite := result.Namespace == check.Namespace && result.Kind != nodestats.KindService
	isOfPod := len(check.Pods) == 0 || slices.Contains(check.Pods, result.Pod)
	hasValidOutcome := result.Outcome == "" || result.Outcome.IsKnown()
	return isOfSite && isOfPod && hasValidOutcome && !slices.Contains(check.SkippedServices, result.Service)
}
