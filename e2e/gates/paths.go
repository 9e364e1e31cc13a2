package main

import (
	"fmt"
	"slices"
	"strings"
)

const pathsFile = "e2e/gates/paths.txt"

// pathRule says which gates depend on the files that match a pattern.
type pathRule struct {
	pattern string
	gates   []gate
}

// pathRules are in the order of the file, because the first match decides.
type pathRules []pathRule

func readPathRules(c catalog) (pathRules, error) {
	lines, err := readLines(pathsFile)
	if err != nil {
		return nil, err
	}
	var rules pathRules
	for _, line := range lines {
		words := strings.Fields(line)
		gates, err := c.find(words[1:]...)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", pathsFile, err)
		}
		rules = append(rules, pathRule{words[0], gates})
	}
	return rules, nil
}

// indexFor returns the index of the rule that decides for a file, or -1.
func (rules pathRules) indexFor(file string) int {
	return slices.IndexFunc(rules, func(r pathRule) bool { return matches(r.pattern, file) })
}

// affecting returns those of the files on which the gate depends. It depends on every file without a rule.
func (rules pathRules) affecting(g gate, files []string) []string {
	var affecting []string
	for _, file := range files {
		i := rules.indexFor(file)
		if i < 0 || slices.Contains(rules[i].gates, g) {
			affecting = append(affecting, file)
		}
	}
	return affecting
}
