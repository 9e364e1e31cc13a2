package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/testkit"
)

const (
	slowestListed = 20
	modulePrefix  = "github.com/holt-project/holt/"
)

func (r result) name() string { return strings.TrimPrefix(r.Package, modulePrefix) + " " + r.Test }

func isAccepted(skipMessage string) bool {
	return strings.Contains(skipMessage, testkit.GatePrefix) || strings.Contains(skipMessage, testkit.NotApplicablePrefix)
}

// summarize lists the slowest tests, and fails if a test was skipped in every run.
func summarize(results []result, out io.Writer) error {
	timed := slices.DeleteFunc(slices.Clone(results), func(r result) bool { return !r.Timed })
	slices.SortStableFunc(timed, func(a, b result) int { return cmp.Compare(b.Seconds, a.Seconds) })
	fmt.Fprintln(out, "The slowest tests, without cached results:")
	for _, r := range timed[:min(len(timed), slowestListed)] {
		fmt.Fprintf(out, "%6.0f s  %s\n", r.Seconds, r.name())
	}

	lost := map[string]string{} // the skip's message, by the test's name
	for _, r := range results {
		if r.Action == "skip" {
			lost[r.name()] = r.SkipMessage
		}
	}
	for _, r := range results {
		if r.Action != "skip" || isAccepted(r.SkipMessage) {
			delete(lost, r.name())
		}
	}
	if len(lost) == 0 {
		return nil
	}
	var list strings.Builder
	for _, name := range slices.Sorted(maps.Keys(lost)) {
		fmt.Fprintf(&list, "\n%s: %s", name, lost[name])
	}
	return fmt.Errorf("these tests were skipped in every step; see the marks in docs/develop/testing.md:%s", &list)
}
