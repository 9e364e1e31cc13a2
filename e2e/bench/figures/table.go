package figures

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// Unit says what the samples of a row count.
type Unit string

// The units of rows.
const (
	Count   Unit = ""
	Seconds Unit = "s"
	Bytes   Unit = "B"
	Percent Unit = "%"
)

// Table holds every sample of one benchmark.
type Table struct {
	// Name is the table's mark in the pages, and its name for make bench.
	Name string `json:"name"`
	// Columns names what is compared. The first column is Holt.
	Columns []string `json:"columns"`
	Rows    []*Row   `json:"rows"`
}

// Row is one figure, with a Cell for each column.
type Row struct {
	Name  string `json:"name"`
	Unit  Unit   `json:"unit,omitempty"`
	Cells []Cell `json:"cells"`
	// Reading marks a single value, such as a size.
	Reading bool `json:"reading,omitempty"`
	// Summary is empty for a reading and for a median.
	Summary Summary `json:"summary,omitempty"`
	// Limit is the value at which the measurement of a Worst row gives up.
	Limit float64 `json:"limit,omitempty"`
	// Error says why the row was not measured.
	Error string `json:"error,omitempty"`
}

// Cell holds the samples of one row and column.
type Cell struct {
	Samples []float64 `json:"samples,omitempty"`
	// P99Of is set if each sample is a p99. It is the smallest number of times that one of these was taken from.
	P99Of int `json:"p99Of,omitempty"`
}

// row returns the row of this name, and appends it if it is new.
func (t *Table) row(name string, unit Unit) *Row {
	if i := slices.IndexFunc(t.Rows, func(r *Row) bool { return r.Name == name }); i >= 0 {
		return t.Rows[i]
	}
	r := &Row{Name: name, Unit: unit, Cells: make([]Cell, len(t.Columns))}
	t.Rows = append(t.Rows, r)
	return r
}

// Add adds one sample.
func (t *Table) Add(row string, column int, unit Unit, sample float64) {
	cell := &t.row(row, unit).Cells[column]
	cell.Samples = append(cell.Samples, sample)
}

// AddTimes adds each time as a sample.
func (t *Table) AddTimes(row string, column int, times ...time.Duration) {
	for _, d := range times {
		t.Add(row, column, Seconds, d.Seconds())
	}
}

// AddP99 adds the p99 of the times as one sample. It sorts the times.
func (t *Table) AddP99(row string, column int, times []time.Duration) {
	if cell := &t.row(row, Seconds).Cells[column]; cell.P99Of == 0 || len(times) < cell.P99Of {
		cell.P99Of = max(len(times), 1)
	}
	t.AddTimes(row, column, Percentile(times, 99))
}

// AddReading adds a value that is read only once.
func (t *Table) AddReading(row string, column int, unit Unit, value float64) {
	t.Add(row, column, unit, value)
	t.row(row, unit).Reading = true
}

// AddError records a measurement that has failed.
func (t *Table) AddError(row string, err error) { t.row(row, Count).Error = err.Error() }

// Text returns the header and the rows. A cell has the median and the range of its samples.
func (t *Table) Text() [][]string {
	compares := len(t.Columns) > 1
	header := append([]string{"median (range)"}, t.Columns...)
	if compares {
		header = append(header, "ratio")
	}
	lines := [][]string{append(header, "samples")}
	for _, r := range t.Rows {
		if r.Error != "" {
			lines = append(lines, []string{r.Name, r.Error})
			continue
		}
		line := []string{r.Name}
		fewest := math.MaxInt
		for _, c := range r.Cells {
			line = append(line, r.text(c))
			if len(c.Samples) > 0 {
				fewest = min(fewest, len(c.Samples))
			}
		}
		if compares {
			line = append(line, ratio(r.Cells[0], r.Cells[1]))
		}
		lines = append(lines, append(line, strconv.Itoa(fewest)))
	}
	return lines
}

// Print writes the table in aligned columns.
func (t *Table) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	for _, line := range t.Text() {
		fmt.Fprintln(w, strings.Join(line, "\t"))
	}
	return w.Flush()
}

// Median returns the cell's median with its unit.
func (c Cell) Median(unit Unit) string { return unit.format(c.percentile(50)) }

func (u Unit) format(value float64) string {
	factor, suffix := u.scale(value)
	return digits(value*factor) + suffix
}

func (c Cell) percentile(p int) float64 { return Percentile(slices.Clone(c.Samples), p) }

func (c Cell) thinP99() bool { return c.P99Of > 0 && c.P99Of < minForP99 }

func (c Cell) text(unit Unit) string {
	switch {
	case len(c.Samples) == 0:
		return ""
	case c.thinP99():
		return "too few samples"
	case len(c.Samples) == 1:
		return c.Median(unit)
	}
	factor, _ := unit.scale(c.percentile(50))
	return fmt.Sprintf("%s (%s to %s)", c.Median(unit), digits(slices.Min(c.Samples)*factor), digits(slices.Max(c.Samples)*factor))
}

func ratio(a, b Cell) string {
	if len(a.Samples) == 0 || b.percentile(50) <= 0 || a.thinP99() || b.thinP99() {
		return ""
	}
	return fmt.Sprintf("%.2f", a.percentile(50)/b.percentile(50))
}

// scale chooses the multiple of the unit in which a value is shown.
func (u Unit) scale(value float64) (factor float64, suffix string) {
	switch {
	case u == Count:
		return 1, ""
	case u == Seconds && value < 1e-3:
		return 1e6, " µs"
	case u == Seconds && value < 1:
		return 1e3, " ms"
	case u == Bytes && value >= 1e6:
		return 1e-6, " MB"
	}
	return 1, " " + string(u)
}

// digits rounds to three significant digits.
func digits(value float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(value, 'g', 3, 64), 64) // it parses what it has printed
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}
