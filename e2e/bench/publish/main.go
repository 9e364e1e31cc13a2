package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holt-project/holt/e2e/bench/figures"
)

var pages = []string{"README.md", "docs/reference/benchmarks.md", "docs/reference/conformance.md"}

const (
	beginMark = "<!-- figures: "
	endMark   = "<!-- end of figures -->"
)

func main() {
	if err := publish(".", os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "publish:", err)
		os.Exit(1)
	}
}

// publish updates the pages below root. A refused result leaves its own table unchanged, and a damaged file or
// mark leaves all pages unchanged.
func publish(root string, out io.Writer) error {
	results, err := figures.Load(filepath.Join(root, figures.Dir))
	if err != nil {
		return err
	}
	if len(results) == 0 {
		return fmt.Errorf("%s has no results: run make bench or make conformance first", figures.Dir)
	}
	blocks, refused := benchmarkBlocks(results)
	conformance, err := conformanceBlocks(results)
	if err != nil {
		return err
	}
	maps.Copy(blocks, conformance)
	maps.Copy(blocks, wideBlocks(results))

	texts := make([]string, len(pages))
	for i, page := range pages {
		data, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			return err
		}
		if texts[i], err = fill(string(data), blocks); err != nil {
			return fmt.Errorf("%s: %w", page, err)
		}
	}
	names := slices.Sorted(maps.Keys(blocks))
	for _, name := range names {
		if mark := beginMark + name + " -->"; !strings.Contains(strings.Join(texts, ""), mark) {
			return fmt.Errorf("no page has a place for the table %s: add %s and %s", name, mark, endMark)
		}
	}
	for i, page := range pages {
		if err := os.WriteFile(filepath.Join(root, page), []byte(texts[i]), 0o644); err != nil {
			return err
		}
	}
	if len(names) > 0 {
		_, err = fmt.Fprintln(out, "wrote", strings.Join(names, ", "))
	}
	return errors.Join(err, refused)
}

// fill replaces the text between each pair of marks by the block of its name, if there is one.
func fill(page string, blocks map[string]string) (string, error) {
	parts := strings.Split(page, beginMark)
	for i := 1; i < len(parts); i++ {
		name, _, _ := strings.Cut(parts[i], " -->")
		_, rest, closed := strings.Cut(parts[i], endMark)
		if !closed {
			return "", fmt.Errorf("the table %.40s has no end: add %s", name, endMark)
		}
		if block, ok := blocks[name]; ok {
			parts[i] = name + " -->\n\n" + block + "\n" + endMark + rest
		}
	}
	return strings.Join(parts, beginMark), nil
}
