package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

// selection says which tests run: exactly one of its fields is set.
type selection struct {
	focus string // a regular expression
	list  string // a file of full names
}

// pattern is a regular expression for the full names of the selected tests, and the names if they are listed.
func (s selection) pattern() (pattern string, names []string, err error) {
	if s.list == "" {
		_, err := regexp.Compile(s.focus)
		return s.focus, nil, err
	}
	data, err := os.ReadFile(s.list)
	if err != nil {
		return "", nil, err
	}
	var quoted []string
	for line := range strings.Lines(string(data)) {
		name := strings.TrimSpace(line)
		if name == "" || strings.HasPrefix(name, "#") {
			continue
		}
		names = append(names, name)
		quoted = append(quoted, regexp.QuoteMeta(name))
	}
	if len(names) == 0 {
		return "", nil, fmt.Errorf("%s names no test", s.list)
	}
	// What the suite matches is the full name with the name of the suite in front of it.
	return `(?:^|\s)(?:` + strings.Join(quoted, "|") + `)$`, names, nil
}
