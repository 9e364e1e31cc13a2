package figures

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/shellword"
)

// Dir holds the results, relative to the root of the repository.
const Dir = "bin/figures"

// Result is what one run has measured, and under which conditions.
type Result struct {
	Command string    `json:"command"`
	Commit  string    `json:"commit"`
	Machine string    `json:"machine"`
	Time    time.Time `json:"time"`
	Quick   bool      `json:"quick,omitempty"`
	// Busy is the share of all cores that was in use when the run began.
	Busy float64 `json:"busy,omitempty"`
	// Table is the result of a benchmark.
	Table *Table `json:"table,omitempty"`
	// Outcomes are the result of Kubernetes' tests: "passed", "failed", "skipped" or "differs", by the test's full name.
	Outcomes map[string]string `json:"outcomes,omitempty"`
}

// Begin notes the conditions of a run. Call it before measuring, because the checkout may change during a long run.
// A value that is a path outside the checkout is cut to its last element, since it means nothing on another machine.
func Begin(command string, args ...string) Result {
	for _, arg := range args {
		if flag, value, ok := strings.Cut(arg, "="); ok && (filepath.IsAbs(value) || strings.HasPrefix(value, "../")) {
			arg = flag + "=" + filepath.Base(value)
		}
		command += " " + shellword.Quote(arg)
	}
	return Result{Command: command, Commit: commit(), Machine: Machine(), Time: time.Now().UTC()}
}

// commit names the checkout. Changes to pages and to the record of gates do not make it dirty, because make figures and
// make gate write those.
func commit() string {
	out, err := exec.Command("git", "rev-parse", "--short", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	name := strings.TrimSpace(string(out))
	if exec.Command("git", "diff", "--quiet", "HEAD", "--", ":!*.md", ":!e2e/gates/passed.txt").Run() != nil {
		name += "-dirty"
	}
	return name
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
