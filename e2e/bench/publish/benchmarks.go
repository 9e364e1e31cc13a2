package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
)

// headlines are the README's excerpts, by the name of their table.
var headlines = map[string]struct{ header, rows []string }{
	"peers-single": {
		[]string{"one server, median", "Holt", "kube-apiserver with etcd"},
		[]string{
			"first start, to the first write", "memory, idle", "memory with 5000 pods and 200 watches",
			"creates a second", "gets a second",
		},
	},
	"cluster": {
		[]string{"three servers and two agents", "median"},
		[]string{
			"one pod, from create to Running", "100 pods on one node, from create to Running",
			"leader's power cut to the first write", "node's power cut to its pods serving elsewhere",
		},
	},
}

// benchmarkBlocks renders the newest result of each table, with its headline. A refused result gives an error instead.
func benchmarkBlocks(newestFirst []figures.Result) (blocks map[string]string, refused error) {
	blocks = map[string]string{}
	seen := map[string]bool{}
	for _, r := range newestFirst {
		if r.Table == nil || seen[r.Table.Name] {
			continue
		}
		seen[r.Table.Name] = true
		if err := r.Check(); err != nil {
			refused = errors.Join(refused, err)
			continue
		}
		excerpt, err := headline(r.Table)
		if err != nil {
			refused = errors.Join(refused, err)
			continue
		}
		text := r.Table.Text()
		blocks[r.Table.Name] = markdown(text[0], text[1:]) + "\n" + conditions(r)
		if excerpt != "" {
			blocks["headline-"+r.Table.Name] = excerpt + "\n" + conditions(r)
		}
	}
	return blocks, refused
}

// headline renders the README's excerpt of a table, if it has one.
func headline(table *figures.Table) (string, error) {
	excerpt, ok := headlines[table.Name]
	if !ok {
		return "", nil
	}
	var lines [][]string
	for _, name := range excerpt.rows {
		i := slices.IndexFunc(table.Rows, func(row *figures.Row) bool { return row.Name == name })
		if i < 0 {
			return "", fmt.Errorf("the result of %s has no row %q: correct headlines in e2e/bench/publish", table.Name, name)
		}
		line := []string{name}
		for _, cell := range table.Rows[i].Cells {
			line = append(line, cell.Median(table.Rows[i].Unit))
		}
		lines = append(lines, line)
	}
	return markdown(excerpt.header, lines), nil
}

func conditions(r figures.Result) string {
	return fmt.Sprintf("`%s` at commit %s, %s, on %s.\n", r.Command, r.Commit, r.Time.Format(time.DateOnly), r.Machine)
}

// markdown renders a table.
func markdown(header []string, rows [][]string) string {
	var b strings.Builder
	escape := strings.NewReplacer("|", `\|`, "\n", " ")
	line := func(row []string) {
		for _, cell := range row {
			b.WriteString("| " + escape.Replace(cell) + " ")
		}
		b.WriteString("|\n")
	}
	line(header)
	b.WriteString(strings.Repeat("|---", len(header)) + "|\n")
	for _, row := range rows {
		line(row)
	}
	return b.String()
}
