package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holt-project/holt/e2e/bench/figures"
)

// budget limits the median of a row in the first column, either absolutely or as a share of the median in the second column.
type budget struct {
	row                 string
	most, mostOfRelease float64
}

// checkBudgets reports every row that is missing or over its budget.
func checkBudgets(table *figures.Table, budgets []budget) error {
	var errs []error
	for _, b := range budgets {
		i := slices.IndexFunc(table.Rows, func(r *figures.Row) bool { return r.Name == b.row })
		if i < 0 {
			errs = append(errs, fmt.Errorf("%s: has a budget, but was not measured", b.row))
			continue
		}
		cells := table.Rows[i].Cells
		most := b.most
		if b.mostOfRelease > 0 {
			most = b.mostOfRelease * median(cells[1])
		}
		if own := median(cells[holt]); own > most {
			errs = append(errs, fmt.Errorf("%s: %.3g is over the budget of %.3g; find what has grown, or raise the budget with a reason",
				b.row, own, most))
		}
	}
	return errors.Join(errs...)
}

func median(c figures.Cell) float64 { return figures.Percentile(slices.Clone(c.Samples), 50) }
