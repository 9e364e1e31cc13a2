package figures

import (
	"fmt"
	"strings"
)

// What a published result must meet. docs/develop/benchmark-method.md states the same rules.
const (
	minForMedian = 5
	minForP99    = 100
	// maxBusy is the share of all cores that may be in use when a run begins.
	maxBusy = 0.1
	// maxSpread bounds the ratio of a cell's upper quartile to its lower quartile. One outlier at each end of five samples
	// passes, because it does not move the median.
	maxSpread = 3
)

// Check returns an error if the result of a benchmark must not be published. It has the causes and the command to run.
func (r Result) Check() error {
	var causes []string
	if r.Busy > maxBusy {
		causes = append(causes, fmt.Sprintf("the machine was %.0f %% busy when the run began, and %.0f %% are allowed",
			100*r.Busy, 100*maxBusy))
	}
	if r.Quick {
		causes = append(causes, "it is a quick run")
	} else {
		causes = append(causes, r.Table.faults()...)
	}
	if len(causes) == 0 {
		return nil
	}
	return fmt.Errorf("the result of %s cannot be published:\n  %s\non a quiet machine, run: %s",
		r.Table.Name, strings.Join(causes, "\n  "), command(r.Table.Name))
}

func (t *Table) faults() (causes []string) {
	for _, row := range t.Rows {
		if row.Error != "" {
			causes = append(causes, fmt.Sprintf("%q is an error: %s", row.Name, row.Error))
		}
		isMedian := !row.Reading && row.Summary == ""
		for i, cell := range row.Cells {
			if fault := cell.fault(); fault != "" && isMedian {
				causes = append(causes, fmt.Sprintf("%q of %s %s", row.Name, t.Columns[i], fault))
			}
		}
	}
	return causes
}

func (c Cell) fault() string {
	switch {
	case len(c.Samples) == 0: // the row does not apply to this column
		return ""
	case len(c.Samples) < minForMedian:
		return fmt.Sprintf("is a median of %d samples, and needs %d", len(c.Samples), minForMedian)
	case c.thinP99():
		return fmt.Sprintf("is a p99 of %d samples, and needs %d", c.P99Of, minForP99)
	case c.P99Of == 0 && c.percentile(75) > maxSpread*c.percentile(25): // a p99 is meant to show stalls
		return fmt.Sprintf("has stalled: its quartiles %s and %s are more than %d times apart",
			digits(c.percentile(25)), digits(c.percentile(75)), maxSpread)
	}
	return ""
}
