package main

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/e2e/bench/figures"
)

// wideList names Kubernetes' tests beyond conformance.
const wideList = "e2e/conformance/kubernetes/run/wide.txt"

// wideBlocks renders the totals of the newest run of the wide list. Runs are not merged.
func wideBlocks(newestFirst []figures.Result) map[string]string {
	i := slices.IndexFunc(newestFirst, func(r figures.Result) bool { return strings.HasSuffix(r.Command, wideList) })
	if i < 0 {
		return nil
	}
	run := newestFirst[i]
	byOutcome := map[string][]string{}
	for _, test := range slices.Sorted(maps.Keys(run.Outcomes)) {
		byOutcome[run.Outcomes[test]] = append(byOutcome[run.Outcomes[test]], test)
	}
	row := []string{strconv.Itoa(len(run.Outcomes))}
	for _, outcome := range []string{"passed", "failed", "differs", "skipped"} {
		row = append(row, strconv.Itoa(len(byOutcome[outcome])))
	}
	page := markdown([]string{"tests", "passed", "failed", "true differences", "skipped themselves"}, [][]string{row}) + "\n" + conditions(run)
	if failed := byOutcome["failed"]; failed != nil {
		page += "\nThe tests that failed:\n\n- " + strings.Join(failed, "\n- ") + "\n"
	}
	return map[string]string{"wide": page}
}
