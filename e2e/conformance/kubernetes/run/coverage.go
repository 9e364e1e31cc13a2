package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// leftOutFile gives the reasons for the tests that no list runs.
const leftOutFile = "left-out.txt"

// listedTest is a line of e2e.test -list-tests, which begins with the test's position in the source.
var listedTest = regexp.MustCompile(`(?m)^\s*\S+\.go:\d+: (.*\S)`)

// allTests returns the full names of the suite's tests.
func allTests(ctx context.Context, suite string) ([]string, error) {
	out, err := exec.CommandContext(ctx, filepath.Join(suite, "e2e.test"), "-list-tests").Output()
	if err != nil {
		return nil, fmt.Errorf("asking e2e.test for its tests: %w", err)
	}
	var names []string
	for _, match := range listedTest.FindAllStringSubmatch(string(out), -1) {
		names = append(names, match[1])
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("e2e.test -list-tests printed no test: %.200s", out)
	}
	return names, nil
}

// checkCoverage fails unless each test is a conformance test, is in one of the lists below dir, or is left out for a reason.
func checkCoverage(tests []string, dir string) error {
	listed, err := readLists(dir)
	if err != nil {
		return err
	}
	leftOut, err := readLeftOut(filepath.Join(dir, leftOutFile))
	if err != nil {
		return err
	}
	var forgotten []string
	for _, name := range tests {
		hasReason := slices.ContainsFunc(leftOut, func(rule *regexp.Regexp) bool { return rule.MatchString(name) })
		if !strings.Contains(name, "[Conformance]") && !listed[name] && !hasReason {
			forgotten = append(forgotten, name)
		}
	}
	if len(forgotten) > 0 {
		return fmt.Errorf("add these tests to a list, or give a reason in %s:\n%s", leftOutFile, strings.Join(forgotten, "\n"))
	}
	return nil
}

// readLists returns the names in all lists below dir.
func readLists(dir string) (map[string]bool, error) {
	listed := map[string]bool{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".txt" || entry.Name() == leftOutFile {
			return err
		}
		list, err := selection{list: path}.read()
		for _, name := range list.names {
			listed[name] = true
		}
		return err
	})
	return listed, err
}

func readLeftOut(file string) ([]*regexp.Regexp, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var rules []*regexp.Regexp
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		rule, err := regexp.Compile(line)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		rules = append(rules, rule)
	}
	return rules, nil
}
