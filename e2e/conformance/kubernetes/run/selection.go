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

// differenceMark begins the line of a listed test that fails for a true difference. The comment above the line explains it,
// and also the marked lines that follow directly.
const differenceMark = "differs:"

// selected is what a selection amounts to. Only a list has names and differences.
type selected struct {
	pattern     string // a regular expression for the full names of the tests
	names       []string
	differences map[string]string // the explanation, by the test's name
}

func (s selection) read() (selected, error) {
	if s.list == "" {
		_, err := regexp.Compile(s.focus)
		return selected{pattern: s.focus}, err
	}
	data, err := os.ReadFile(s.list)
	if err != nil {
		return selected{}, err
	}
	out := selected{differences: map[string]string{}}
	var quoted []string
	comment := ""
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			comment = strings.TrimLeft(line, "# ")
			continue
		}
		name, marked := strings.CutPrefix(line, differenceMark)
		name = strings.TrimSpace(name)
		if marked {
			if comment == "" {
				return selected{}, fmt.Errorf("%s: explain the difference in a comment directly above %q", s.list, line)
			}
			out.differences[name] = comment
		} else {
			comment = ""
		}
		out.names = append(out.names, name)
		quoted = append(quoted, regexp.QuoteMeta(name))
	}
	if len(quoted) == 0 {
		return selected{}, fmt.Errorf("%s names no test", s.list)
	}
	// What the suite matches is the full name with the name of the suite in front of it.
	out.pattern = `(?:^|\s)(?:` + strings.Join(quoted, "|") + `)$`
	return out, nil
}
