package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
)

const resultsEnv = "HOLT_TEST_RESULTS"

// result is the outcome of one test in one run.
type result struct {
	Package, Test string
	// Action is pass, fail or skip.
	Action  string
	Seconds float64
	// Timed marks a test whose time is its own: it is neither a part of another test's time nor from go's cache.
	Timed bool `json:",omitempty"`
	// SkipMessage says why a test was skipped.
	SkipMessage string `json:",omitempty"`
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	file := os.Getenv(resultsEnv)
	switch {
	case len(args) == 1 && args[0] == "print":
		results, err := printEvents(os.Stdin, os.Stdout)
		if err != nil || file == "" {
			return err
		}
		return appendResults(file, results)
	case len(args) == 1 && args[0] == "summary":
		results, err := readResults(file)
		if err != nil {
			return fmt.Errorf("read the results in $%s: %w", resultsEnv, err)
		}
		return summarize(results, os.Stdout)
	}
	return errors.New("usage: testreport print | summary")
}

func appendResults(file string, results []result) error {
	out, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	err = json.NewEncoder(out).Encode(results)
	return errors.Join(err, out.Close())
}

func readResults(file string) ([]result, error) {
	in, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	var all []result
	for decoder := json.NewDecoder(in); ; {
		var ofOneRun []result
		err := decoder.Decode(&ofOneRun)
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		all = append(all, ofOneRun...)
	}
}
