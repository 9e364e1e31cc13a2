package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// writer is what the log says about one writer. Its acknowledged records have consecutive numbers.
type writer struct {
	name, node  string
	first, last int             // of its records; last is zero until a record is acknowledged
	before      map[*writer]int // the last acknowledged record of each earlier writer at this writer's start
	found       map[string]span // by the name of the writer; nil until the writer has read the file
}

type span struct{ first, last int }

// has reports whether w has found the records of an earlier writer, up to the number last.
func (w *writer) has(earlier *writer, last int) bool {
	run := w.found[earlier.name]
	return last == 0 || run.first == earlier.first && run.last >= last
}

// judge returns a line with the counts of a log, or an error for each broken promise.
func judge(log string) (string, error) {
	writers, err := parse(log)
	if err != nil {
		return "", err
	}
	var failures []error
	checked := 0
	for i, w := range writers {
		if w.found == nil {
			continue
		}
		checked = 0
		for _, earlier := range writers[:i] {
			switch last := w.before[earlier]; {
			case !w.has(earlier, last):
				failures = append(failures, fmt.Errorf("lost or stale: %s on %s did not find all of the records %d to %d, which %s on %s had acknowledged",
					w.name, w.node, earlier.first, last, earlier.name, earlier.node))
			case !w.has(earlier, earlier.last):
				failures = append(failures, fmt.Errorf("two writers: %s on %s acknowledged record %d after %s on %s had read the file",
					earlier.name, earlier.node, earlier.last, w.name, w.node))
			case earlier.last > 0:
				checked += earlier.last - earlier.first + 1
			}
		}
	}
	if failures != nil {
		return "", errors.Join(failures...)
	}
	if checked == 0 {
		return "", errors.New("no writer has read the records of another, so the log proves nothing")
	}
	return fmt.Sprintf("%d writers, never two at once; the last found all %d earlier acknowledged writes\n", len(writers), checked), nil
}

// parse returns the writers in the order of their starts.
func parse(log string) ([]*writer, error) {
	var writers []*writer
	byName := map[string]*writer{}
	for line := range strings.Lines(log) {
		fields := strings.Fields(line)
		if len(fields) < 4 {
			return nil, fmt.Errorf("the line %q is too short", line)
		}
		w := byName[fields[1]]
		if w == nil && fields[3] == "start" {
			w = &writer{name: fields[1], node: fields[2], before: map[*writer]int{}}
			for _, earlier := range writers {
				w.before[earlier] = earlier.last
			}
			writers = append(writers, w)
			byName[w.name] = w
		} else if w == nil || !w.take(fields[3], fields[4:]) {
			return nil, fmt.Errorf("the line %q is malformed or out of order", line)
		}
	}
	return writers, nil
}

// take notes a report after the writer's start, and reports whether it is valid.
func (w *writer) take(kind string, args []string) bool {
	switch {
	case kind == "found" && w.found == nil:
		w.found = map[string]span{}
		for _, run := range args {
			name, number, _ := strings.Cut(run, ":")
			last, err := strconv.Atoi(number)
			if err != nil || last <= w.first {
				return false
			}
			w.found[name] = span{w.first + 1, last}
			w.first = last
		}
		w.first++
		return true
	case kind == "ack" && w.found != nil:
		w.last = max(w.last+1, w.first)
		return len(args) == 1 && args[0] == strconv.Itoa(w.last)
	}
	return false
}
