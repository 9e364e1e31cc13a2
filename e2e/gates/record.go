package main

import (
	"fmt"
	"os"
	"strings"
	"syscall"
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

// record is the path of the file with the last pass of each gate. It is recordFile, or that file in another checkout.
type record string

// read returns the passes by the name of their gate.
func (r record) read() (map[string]pass, error) {
	lines, err := readLines(string(r))
	if err != nil {
		return nil, err
	}
	passes := map[string]pass{}
	for _, line := range lines {
		var name string
		var p pass
		if _, err := fmt.Sscan(line, &name, &p.commit, &p.date, &p.minutes); err != nil {
			return nil, fmt.Errorf("%s: cannot read the line %q: %w; restore the file with git", r, line, err)
		}
		passes[name] = p
	}
	return passes, nil
}

// add replaces the line of one gate. It drops the lines of gates that no longer exist.
func (r record) add(gates []gate, name string, latest pass) error {
	lock, err := os.Open(string(r))
	if err != nil {
		return err
	}
	defer lock.Close()
	// Gates in several clones may share one record.
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", r, err)
	}
	passes, err := r.read()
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
	return os.WriteFile(string(r), []byte(text.String()), 0o644)
}
