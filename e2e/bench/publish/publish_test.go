package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// checkout copies the real pages and saves one result for each table, the oldest first.
func checkout(t *testing.T, tables ...figures.Table) string {
	t.Helper()
	root := t.TempDir()
	must(t, os.Mkdir(filepath.Join(root, "docs"), 0o755))
	for _, page := range pages {
		data, err := os.ReadFile(filepath.Join("../../..", page))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(root, page), data, 0o644))
	}
	for i, table := range tables {
		r := figures.Begin("measure", "/home/a/holt", "LIST=/home/a/list", "a|b")
		r.Commit, r.Machine, r.Time = "abc", "a machine", time.Date(2001, 1, 1+i, 0, 0, 0, 0, time.UTC)
		r.Tables = []figures.Table{table}
		must(t, r.Save(filepath.Join(root, figures.Dir)))
	}
	return root
}

func allPages(t *testing.T, root string) (text string) {
	t.Helper()
	for _, page := range pages {
		data, err := os.ReadFile(filepath.Join(root, page))
		must(t, err)
		text += string(data)
	}
	return text
}

func table(name string, rows ...[]string) figures.Table {
	return figures.Table{Name: name, Header: []string{"", "a", "b"}, Rows: rows}
}

func TestPublish(t *testing.T) {
	cluster := table("cluster", []string{"x|y", "short"})
	for _, row := range headlines["cluster"].rows {
		cluster.Rows = append(cluster.Rows, []string{row, "fast", "slow"})
	}
	test := func(name, outcome string) []string { return []string{"[sig-cli] " + name + " [Conformance]", outcome} }
	root := checkout(t, table("cluster", []string{"superseded"}), cluster,
		table(figures.Conformance, test("a", "failed"), test("b", "passed"), test("c", "passed")),
		table(figures.Conformance, test("a", "passed"), test("b", "failed"), test("d", "skipped"), []string{"[sig-cli] other", "passed"}),
		table("peers-single"), table("peers-triple"), table("peers-hollow"), table("web"), table("web-cluster"), table("proxy"))
	must(t, publish(root, io.Discard))
	got := allPages(t, root)
	for _, want := range []string{
		`| x\|y | short |  |`, "write | fast | slow |\n", "write | fast |\n",
		"`measure holt LIST=list 'a|b'` at commit abc, 2001-01-02, on a machine.",
		"| sig-cli | 17 | 2 | 1 | 14 |", "- [sig-cli] b [Conformance]", "2001-01-03", "2001-01-04",
		"462 conformance tests, 2 passed, 1 failed and 459 were not run",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the pages lack %q", want)
		}
	}
	if strings.Contains(got, "| superseded") {
		t.Error("the pages show the older result")
	}
	must(t, publish(root, io.Discard))
	if allPages(t, root) != got {
		t.Error("a second run changed the pages")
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
		root := checkout(t, table("cluster"))
		must(t, os.WriteFile(filepath.Join(root, file), []byte(content), 0o644))
		return root
	}
	for want, root := range map[string]string{
		"has no results":      checkout(t),
		"no page has a place": checkout(t, table("cluster"), table("songs")),
		"correct areas":       checkout(t, table(figures.Conformance, []string{"[sig-new] a [Conformance]", "passed"})),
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
