package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/internal/testkit"
)

// checkout copies the real pages and saves the results, the oldest first.
func checkout(t *testing.T, results ...figures.Result) string {
	t.Helper()
	root := t.TempDir()
	testkit.Must(t, os.MkdirAll(filepath.Join(root, "docs/reference"), 0o755))
	for _, page := range pages {
		data, err := os.ReadFile(filepath.Join("../../..", page))
		testkit.Must(t, err)
		testkit.Must(t, os.WriteFile(filepath.Join(root, page), data, 0o644))
	}
	for i, r := range results {
		r.Command = figures.Begin("measure", "A=/home/a/holt", "B=../a/list", "C=a/b|c").Command
		r.Machine = "a machine"
		r.Time = time.Date(2001, 1, 1+i, 0, 0, 0, 0, time.UTC)
		testkit.Must(t, r.Save(filepath.Join(root, figures.Dir)))
	}
	return root
}

func allPages(t *testing.T, root string) (text string) {
	t.Helper()
	for _, page := range pages {
		data, err := os.ReadFile(filepath.Join(root, page))
		testkit.Must(t, err)
		text += string(data)
	}
	return text
}

// result returns a result that barely meets every rule: each row has five samples, and a stall among them.
func result(table string, rows ...string) figures.Result {
	r := figures.Result{Commit: "abc", Busy: 0.1, Table: &figures.Table{Name: table, Columns: []string{"Holt"}}}
	for _, row := range rows {
		r.Table.AddTimes(row, 0, time.Second, time.Second, 2*time.Second, 3*time.Second, time.Minute)
	}
	return r
}

func conformance(commit string, outcomes map[string]string) figures.Result {
	r := figures.Result{Commit: commit, Outcomes: map[string]string{"[sig-cli] no conformance test": "passed"}}
	for test, outcome := range outcomes {
		r.Outcomes[test+" [Conformance]"] = outcome
	}
	return r
}

func TestPublish(t *testing.T) {
	cluster := result("cluster", append([]string{"x|y"}, headlines["cluster"].rows...)...)
	cluster.Table.AddReading("size", 0, figures.Bytes, 64_149_000)
	for _, latency := range []time.Duration{1, 1, 2, 9, 9} {
		cluster.Table.AddP99("p99", 0, slices.Repeat([]time.Duration{latency * time.Millisecond}, 100))
	}
	root := checkout(t, result("cluster", "superseded"), cluster,
		conformance("abc", map[string]string{"[sig-cli] a": "failed", "[sig-cli] b": "passed", "[sig-cli] c": "passed"}),
		conformance("def", map[string]string{"[sig-cli] a": "passed", "[sig-cli] b": "failed", "[sig-cli] d": "skipped"}),
		result("peers-single", headlines["peers-single"].rows...), result("peers-triple"), result("peers-custom"),
		result("peers-hollow"), result("images"), result("proxy"), result("web"), result("dns"))
	testkit.Must(t, publish(root, io.Discard))
	got := allPages(t, root)
	for _, want := range []string{
		`| x\|y | 2 s (1 to 60) | 5 |`, "| size | 64.1 MB | 1 |", "| p99 | 2 ms (1 to 9) | 5 |",
		"first write | 2 s (1 to 60) | 5 |\n", "first write | 2 s |\n",
		"`measure A=holt B=list 'C=a/b|c'` at commit abc, 2001-01-02, on a machine.",
		"| sig-cli | 17 | 2 | 1 | 14 |", "- [sig-cli] b [Conformance]", "abc, 2001-01-03", "def, 2001-01-04",
		"462 conformance tests, 2 passed, 1 failed and 459 were not run, in 2 merged runs of 2 commits.",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the pages lack %q", want)
		}
	}
	if strings.Contains(got, "| superseded") {
		t.Error("the pages show the older result")
	}
	testkit.Must(t, publish(root, io.Discard))
	if allPages(t, root) != got {
		t.Error("a second run changed the pages")
	}
}

func TestTheWideListShowsItsNewestRun(t *testing.T) {
	root := checkout(t)
	for i, outcomes := range []map[string]string{
		{"old": "failed"}, {"a": "passed", "b": "passed", "c": "failed", "d": "differs", "e": "skipped"},
	} {
		r := figures.Result{Command: figures.Begin("make conformance", "LIST="+wideList).Command, Outcomes: outcomes, Time: time.Unix(int64(i), 0)}
		testkit.Must(t, r.Save(filepath.Join(root, figures.Dir)))
	}
	testkit.Must(t, publish(root, io.Discard))
	if got := allPages(t, root); !strings.Contains(got, "| 5 | 2 | 1 | 1 | 1 |") || !strings.Contains(got, "failed:\n\n- c\n\n") {
		t.Error("the pages lack the totals or the failed test")
	}
}

func TestRefusals(t *testing.T) {
	for cause, spoil := range map[string]func(*figures.Result){
		"it is a quick run":         func(r *figures.Result) { r.Quick = true },
		"the machine was 11 % busy": func(r *figures.Result) { r.Busy = 0.11 },
		`"b" is an error: no peer`:  func(r *figures.Result) { r.Table.AddError("b", errors.New("no peer")) },
		`"b" of Holt is a median of 4 samples, and needs 5`: func(r *figures.Result) {
			r.Table.AddTimes("b", 0, 1, 1, 1, 1)
		},
		`"b" of Holt is a p99 of 99 samples, and needs 100`: func(r *figures.Result) {
			for _, count := range []int{100, 100, 99, 100, 100} {
				r.Table.AddP99("b", 0, make([]time.Duration, count))
			}
		},
		`"b" of Holt has stalled: its quartiles 200 and 601`: func(r *figures.Result) {
			for _, rate := range []float64{67, 200, 563, 601, 695} {
				r.Table.Add("b", 0, figures.Count, rate)
			}
		},
	} {
		bad := result("dns", "refused row")
		spoil(&bad)
		root := checkout(t, result("dns", "older row"), bad, result("proxy", "good row"))
		err := publish(root, io.Discard)
		if err == nil || !strings.Contains(err.Error(), cause) || !strings.HasSuffix(err.Error(), "run: make bench TABLES=dns") {
			t.Errorf("got %v, want %q and the command", err, cause)
		}
		got := allPages(t, root)
		if strings.Contains(got, "refused row") || strings.Contains(got, "older row") || !strings.Contains(got, "good row") {
			t.Errorf("%s: the refused table must stay, and the other table must be written", cause)
		}
	}
}

func TestTableWithoutResultStays(t *testing.T) {
	kept := "text\n" + beginMark + "a -->\nold\n" + endMark + "\n" + beginMark + "b -->\n"
	got, err := fill(kept+"old\n"+endMark+"\ntext", map[string]string{"b": "new\n"})
	if want := kept + "\nnew\n\n" + endMark + "\ntext"; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestMistakesChangeNoPage(t *testing.T) {
	with := func(file, content string) string {
		root := checkout(t, result("dns"))
		testkit.Must(t, os.WriteFile(filepath.Join(root, file), []byte(content), 0o644))
		return root
	}
	for want, root := range map[string]string{
		"has no results":      checkout(t),
		"no page has a place": checkout(t, result("dns"), result("songs")),
		"correct headlines":   checkout(t, result("cluster", "renamed")),
		"correct areas":       checkout(t, conformance("abc", map[string]string{"[sig-new] a": "passed"})),
		"measure again":       with(figures.Dir+"/cut.json", "{"),
		"has no end":          with("docs/reference/conformance.md", beginMark+"a -->\n"+beginMark+"b -->\n"+endMark),
	} {
		before := allPages(t, root)
		if err := publish(root, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if allPages(t, root) != before {
			t.Errorf("%s: a page has changed", want)
		}
	}
}
