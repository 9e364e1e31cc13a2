package main

import (
	"path/filepath"

	"github.com/holt-project/holt/e2e/bench/figures"
)

// beginResult notes the conditions of the run for make figures.
func (s selection) beginResult() figures.Result {
	if s.list != "" {
		return figures.Begin("make conformance", "LIST="+s.list)
	}
	return figures.Begin("make conformance", "FOCUS="+s.focus)
}

// saveResult keeps the outcomes for make figures, because the next run removes the JUnit file. The quick list that
// CI runs is not kept: in a fresh checkout its few tests would replace the published totals.
// Runs with -isolated or -kubeconfig are not kept either, because they use another cluster than the totals describe.
func (o options) saveResult(run figures.Result, r report) error {
	if o.isolated || o.kubeconfig != "" || filepath.Base(o.list) == "quick.txt" {
		return nil
	}
	run.Outcomes = map[string]string{}
	for _, test := range r {
		run.Outcomes[test.name] = test.outcome
	}
	return run.Save(figures.Dir)
}
