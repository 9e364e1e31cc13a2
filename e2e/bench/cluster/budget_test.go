package main

import (
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/bench/figures"
)

func TestBudgets(t *testing.T) {
	table := &figures.Table{Columns: []string{"Holt", release}}
	for _, sample := range []float64{3, 4, 90} {
		table.Add("CPU", holt, figures.Percent, sample)
		table.Add("CPU", 1, figures.Percent, 10)
	}
	for _, test := range []struct {
		budget budget
		want   string
	}{
		{budget{row: "CPU", most: 4}, ""},
		{budget{row: "CPU", mostOfRelease: 0.5}, ""},
		{budget{row: "CPU", most: 3.5}, "CPU: 4 is over the budget of 3.5"},
		{budget{row: "CPU", mostOfRelease: 0.3}, "CPU: 4 is over the budget of 3"},
		{budget{row: "memory", most: 1}, "memory: has a budget, but was not measured"},
	} {
		got := ""
		if err := checkBudgets(table, []budget{test.budget}); err != nil {
			got, _, _ = strings.Cut(err.Error(), ";")
		}
		if got != test.want {
			t.Errorf("%+v: got %q, want %q", test.budget, got, test.want)
		}
	}
}
