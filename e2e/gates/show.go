package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"text/tabwriter"
)

// maxMinutes is how long a gate should take at most.
const maxMinutes = 30

// show prints the last pass of each gate, and whether the changes since then affect it.
func show(c catalog, passes map[string]pass, out io.Writer) error {
	rules, err := readPathRules(c)
	if err != nil {
		return err
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "GATE\tFOR A RELEASE\tLAST PASSED AT\tDATE\tCOMMITS AGO\tMINUTES\tAFFECTED SINCE THEN")
	var due []gate
	for _, g := range c.gates {
		forRelease := "-"
		if slices.Contains(c.sets[releaseSet], g) {
			forRelease = "yes"
		}
		p, passed := passes[g.name]
		if !passed {
			fmt.Fprintf(table, "%s\t%s\tnever\t-\t-\t-\t-\n", g.name, forRelease)
			due = append(due, g)
			continue
		}
		age := "unknown"
		if commits, err := commitsSince(p.commit); err == nil {
			age = strconv.Itoa(commits)
		}
		minutes := strconv.Itoa(p.minutes)
		if p.minutes > maxMinutes {
			minutes += " (too long: split it)"
		}
		changes, affected := describeChanges(rules, g, p.commit)
		if affected {
			due = append(due, g)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", g.name, forRelease, p.commit, p.date, age, minutes, changes)
	}
	fmt.Fprintf(table, "\n%d of %d gates are affected by changes or have never passed. Their last passes took %d minutes in all.\n",
		len(due), len(c.gates), recordedMinutes(due, passes))
	fmt.Fprintf(table, "The gates for a release took %d minutes. To run them: make gate GATE=%s\n",
		recordedMinutes(c.sets[releaseSet], passes), releaseSet)
	return table.Flush()
}

// describeChanges says what has changed for a gate since a commit. Without that commit, the gate counts as affected.
func describeChanges(rules pathRules, g gate, commit string) (description string, affected bool) {
	changed, err := filesChangedSince(commit)
	if err != nil {
		return "unknown, because the commit is not in this clone", true
	}
	files := rules.affecting(g, changed)
	switch len(files) {
	case 0:
		return "no", false
	case 1:
		return "by " + files[0], true
	}
	return fmt.Sprintf("by %s and %d more", files[0], len(files)-1), true
}

func recordedMinutes(gates []gate, passes map[string]pass) int {
	total := 0
	for _, g := range gates {
		total += passes[g.name].minutes
	}
	return total
}
