package main

import (
	"fmt"
	"os"
	"strings"
)

const (
	recordFile   = "e2e/gates/passed.txt"
	recordHeader = "# The last pass of each gate: name, commit, date and minutes. Only make gate writes this file.\n"
)

// pass is the last successful run of a gate.
type pass struct {
	commit, date string
	minutes      int
}

// readRecord returns the passes by the name of their gate.
func readRecord() (map[string]pass, error) {
	lines, err := readLines(recordFile)
	if err != nil {
		return nil, err
	}
	passes := map[string]pass{}
	for _, line := range lines {
		var name string
		var p pass
		if _, err := fmt.Sscan(line, &name, &p.commit, &p.date, &p.minutes); err != nil {
			return nil, fmt.Errorf("%s: cannot read the line %q: %w; restore the file with git", recordFile, line, err)
		}
		passes[name] = p
	}
	return passes, nil
}

// recordPass replaces the line of one gate. It drops the lines of gates that no longer exist.
func recordPass(gates []gate, name string, latest pass) error {
	passes, err := readRecord()
	if err != nil {
		return err
	}
	passes[name] = latest
	var text strings.Builder
	text.WriteString(recordHeader)
	for _, g := range gates {
		if p, ok := passes[g.name]; ok {
			fmt.Fprintf(&text, "%-32s %s %s %d\n", g.name, p.commit, p.date, p.minutes)
		}
	}
	return os.WriteFile(recordFile, []byte(text.String()), 0o644)
}
