package main

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

// The outcomes of a test.
const (
	passed  = "passed"
	failed  = "failed"
	skipped = "skipped"
	differs = "differs" // the test failed, and its list marks it as a true difference
)

// result is one test that was selected.
type result struct {
	name    string
	outcome string
	seconds float64
	// reason is the first lines of a failure, or why the test skipped itself.
	reason string
}

// report is the selected tests in the order of their names.
type report []result

// The part of a JUnit file that is read.
type (
	junitFile struct {
		Suites []struct {
			Cases []junitCase `xml:"testcase"`
		} `xml:"testsuite"`
	}
	junitCase struct {
		Name    string  `xml:"name,attr"`
		Status  string  `xml:"status,attr"`
		Seconds float64 `xml:"time,attr"`
		Skipped *struct {
			Message string `xml:"message,attr"`
		} `xml:"skipped"`
		Failure *junitFailure `xml:"failure"`
		Error   *junitFailure `xml:"error"`
	}
	junitFailure struct {
		Text string `xml:",chardata"`
	}
)

// notSelected is the message of the tests that the suite's focus left out; one that skips itself says why.
const notSelected = "skipped"

// readReport reads the JUnit file of a run.
func readReport(file string) (report, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var f junitFile
	if err := xml.Unmarshal(data, &f); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	var r report
	for _, suite := range f.Suites {
		for _, c := range suite.Cases {
			if one, ok := c.result(); ok {
				r = append(r, one)
			}
		}
	}
	slices.SortFunc(r, func(a, b result) int { return strings.Compare(a.name, b.name) })
	return r, nil
}

// result is what came of a test; not ok for one that was not selected, and for the suite's own steps that succeeded.
func (c junitCase) result() (r result, ok bool) {
	name, isTest := strings.CutPrefix(c.Name, "[It] ")
	name, _, _ = strings.Cut(name, " [kubelet: [") // the versions that a test needs, which only the JUnit file appends
	r = result{name: name, seconds: c.Seconds, outcome: passed}
	failure := c.Failure
	if failure == nil {
		failure = c.Error
	}
	switch {
	case failure != nil:
		r.outcome = failed
		r.reason = firstLines(failure.Text)
	case c.Skipped != nil:
		r.outcome = skipped
		r.reason = strings.TrimPrefix(c.Skipped.Message, "skipped - ")
		return r, isTest && r.reason != notSelected
	}
	return r, isTest || failure != nil
}

// reasonLines is how many lines of an error are shown; the suite's errors can be whole objects.
const reasonLines = 6

func firstLines(text string) string {
	text = strings.TrimPrefix(strings.TrimSpace(text), "[FAILED] ")
	lines := strings.Split(text, "\n")
	return strings.Join(lines[:min(len(lines), reasonLines)], "\n")
}

// excuse changes the outcome of the failed tests that have an explanation.
func (r report) excuse(differences map[string]string) {
	for i, one := range r {
		if why := differences[one.name]; why != "" && one.outcome == failed {
			r[i].outcome = differs
			r[i].reason = why
		}
	}
}

// print writes a line for each test, and the counts.
func (r report) print(w io.Writer) error {
	var b strings.Builder
	for _, one := range r {
		fmt.Fprintf(&b, "%-7s %6.1fs  %s\n", one.outcome, one.seconds, one.name)
		for line := range strings.Lines(one.reason) {
			fmt.Fprintf(&b, "                   %s\n", strings.TrimRight(line, "\n"))
		}
	}
	fmt.Fprintf(&b, "\n%d %s, %d %s, %d %s", r.count(passed), passed, r.count(failed), failed, r.count(skipped), skipped)
	if n := r.count(differs); n > 0 {
		fmt.Fprintf(&b, ", %d with a true difference", n)
	}
	b.WriteString("\n")
	_, err := io.WriteString(w, b.String())
	return err
}

func (r report) count(outcome string) int {
	n := 0
	for _, one := range r {
		if one.outcome == outcome {
			n++
		}
	}
	return n
}

// verdict is an error if a test failed, or if none was selected.
func (r report) verdict() error {
	if len(r) == 0 {
		return errors.New("no test was selected")
	}
	if n := r.count(failed); n > 0 {
		return fmt.Errorf("%d of %d tests failed", n, len(r))
	}
	return nil
}

// missing is an error that has those of the names that no test had.
func (r report) missing(names []string) error {
	var unknown []string
	for _, name := range names {
		if !slices.ContainsFunc(r, func(one result) bool { return one.name == name }) {
			unknown = append(unknown, name)
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	return fmt.Errorf("there are no such tests:\n%s", strings.Join(unknown, "\n"))
}
