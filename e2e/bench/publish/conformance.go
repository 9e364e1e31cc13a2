package main

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/e2e/bench/figures"
)

// areas is the number of tests marked [Conformance] in Kubernetes v1.37.2, by the label that begins their names.
var areas = map[string]int{
	"sig-api-machinery": 100, "sig-apps": 60, "sig-architecture": 1, "sig-auth": 27, "sig-cli": 17,
	"sig-instrumentation": 4, "sig-network": 47, "sig-node": 104, "sig-scheduling": 11, "sig-storage": 91,
}

// score counts the tests of an area. A test that skipped itself counts as not run.
type score struct{ tests, passed, failed int }

func (s score) notRun() int { return s.tests - s.passed - s.failed }

func (s score) row(name string) []string {
	return []string{name, strconv.Itoa(s.tests), strconv.Itoa(s.passed), strconv.Itoa(s.failed), strconv.Itoa(s.notRun())}
}

// newestOutcomes returns the outcome of each conformance test, and the runs that these outcomes come from.
func newestOutcomes(newestFirst []figures.Result) (outcomes map[string]string, runs []figures.Result) {
	outcomes = map[string]string{}
	for _, r := range newestFirst {
		before := len(outcomes)
		for test, outcome := range r.Outcomes {
			if strings.Contains(test, "[Conformance]") && outcomes[test] == "" {
				outcomes[test] = outcome
			}
		}
		if len(outcomes) > before {
			runs = append(runs, r)
		}
	}
	return outcomes, runs
}

// origin says how many runs and commits the totals merge.
func origin(runs []figures.Result) string {
	commits := map[string]bool{}
	for _, r := range runs {
		commits[r.Commit] = true
	}
	switch {
	case len(runs) == 1:
		return "one run"
	case len(commits) == 1:
		return fmt.Sprintf("%d merged runs of one commit", len(runs))
	}
	return fmt.Sprintf("%d merged runs of %d commits", len(runs), len(commits))
}

// conformanceBlocks renders the totals by area and the README's sentence.
func conformanceBlocks(newestFirst []figures.Result) (map[string]string, error) {
	outcomes, runs := newestOutcomes(newestFirst)
	if len(runs) == 0 {
		return nil, nil
	}
	scores := map[string]score{}
	failures := ""
	for area, tests := range areas {
		scores[area] = score{tests: tests}
	}
	for _, test := range slices.Sorted(maps.Keys(outcomes)) {
		area, _, _ := strings.Cut(strings.TrimPrefix(test, "["), "]")
		s := scores[area]
		switch outcomes[test] {
		case "passed":
			s.passed++
		case "failed":
			s.failed++
			failures += "- " + test + "\n"
		}
		if s.notRun() < 0 {
			return nil, fmt.Errorf("%s has more than %d tests: correct areas in e2e/bench/publish, or remove old results from %s",
				area, s.tests, figures.Dir)
		}
		scores[area] = s
	}
	var rows [][]string
	var all score
	for _, area := range slices.Sorted(maps.Keys(areas)) {
		s := scores[area]
		rows = append(rows, s.row(area))
		all = score{all.tests + s.tests, all.passed + s.passed, all.failed + s.failed}
	}
	page := markdown([]string{"area", "tests", "passed", "failed", "not run"}, append(rows, all.row("**all**")))
	page += "\nThe totals come from " + origin(runs)
	if len(runs) > 1 {
		page += ". Each test counts with its newest outcome. Newest run first"
	}
	page += ":\n\n"
	for _, r := range runs {
		page += "- " + conditions(r)
	}
	if failures != "" {
		page += "\nThe tests that failed:\n\n" + failures
	}
	headline := fmt.Sprintf("Of Kubernetes' %d conformance tests, %d passed, %d failed and %d were not run, in %s.\n",
		all.tests, all.passed, all.failed, all.notRun(), origin(runs))
	return map[string]string{"conformance": page, "headline-conformance": headline}, nil
}
