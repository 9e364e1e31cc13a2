package figures

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// Dir holds the results, relative to the root of the repository.
const Dir = "bin/figures"

// Conformance names the table of Kubernetes' tests. Each row has a test's full name and "passed", "failed" or "skipped".
const Conformance = "conformance"

// Result is what one run has measured, and under which conditions.
type Result struct {
	Command string    `json:"command"`
	Commit  string    `json:"commit"`
	Machine string    `json:"machine"`
	Time    time.Time `json:"time"`
	Tables  []Table   `json:"tables"`
	Notes   []string  `json:"notes,omitempty"`
}

// Table holds formatted figures. A row begins with its name and may be shorter than the header.
type Table struct {
	// Name is the mark in the pages where the table belongs.
	Name   string     `json:"name"`
	Header []string   `json:"header"`
	Rows   [][]string `json:"rows"`
}

// Print writes the table in aligned columns.
func (t Table) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, strings.Join(t.Header, "\t"))
	for _, row := range t.Rows {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	return w.Flush()
}

// Begin notes the conditions of a run. Call it before measuring, because the checkout may change during a long run.
// Absolute paths in args are cut to their last element, since they mean nothing on another machine.
func Begin(command string, args ...string) Result {
	for _, arg := range args {
		if flag, value, ok := strings.Cut(arg, "="); ok && filepath.IsAbs(value) {
			arg = flag + "=" + filepath.Base(value)
		} else if filepath.IsAbs(arg) {
			arg = filepath.Base(arg)
		}
		if strings.ContainsAny(arg, " |&;<>()[]{}*?$\\\"'") {
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		command += " " + arg
	}
	commit := "unknown"
	if out, err := exec.Command("git", "describe", "--always", "--dirty").Output(); err == nil {
		commit = strings.TrimSpace(string(out))
	}
	return Result{Command: command, Commit: commit, Machine: Machine(), Time: time.Now().UTC()}
}

// Save adds the result to the files in dir.
func (r Result) Save(dir string) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return datadir.WriteFile(filepath.Join(dir, r.Time.Format("20060102-150405.000000")+".json"), data)
}

// Load returns the results in dir, the newest first.
func Load(dir string) ([]Result, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil {
		return nil, err
	}
	results := make([]Result, len(files))
	for i, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(data, &results[i]); err != nil {
			return nil, fmt.Errorf("%s: %w; remove the file and measure again", file, err)
		}
	}
	slices.SortFunc(results, func(a, b Result) int { return b.Time.Compare(a.Time) })
	return results, nil
}
