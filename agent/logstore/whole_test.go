package logstore_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/testkit"
)

func piece(second int, text string) string {
	return strings.Replace(record(second, text), " F ", " P ", 1)
}

func (n *node) search(p podlogs.Pod, text string, timeout time.Duration) (texts []string, answer podlogs.Answer) {
	answer = n.Read(n.t.Context(), podlogs.Read{Sources: []podlogs.Source{{ID: p.ID}}, Limit: podlogs.Limit{Lines: 10, Bytes: 1 << 20},
		Search: &podlogs.Search{Text: text, Timeout: timeout}})
	for _, line := range answer.Lines {
		texts = append(texts, line.Text)
	}
	return texts, answer
}

func TestSearch(t *testing.T) {
	n := newNode(t)
	p := pod("ns", 1)
	n.put(p, "main/0.log", record(1, "previous run: Über"))
	n.put(p, "main/1.log.1", record(2, "\x1b[31mrotated\x1b[0m file")+piece(3, "a long li"))
	stderr := strings.Replace(record(3, "between"), "stdout", "stderr", 1)
	n.put(p, "main/1.log", stderr+record(3, "ne ends")+strings.Repeat(record(4, "noise"), 1000))
	for text, want := range map[string][]string{
		"über":         {"previous run: Über"},
		"rotated file": {"\x1b[31mrotated\x1b[0m file"},
		"long line":    {"a long line ends"},
		"ends":         {"ne ends"},
		"libetween":    nil,
		"stdout":       nil,
		".*":           nil,
	} {
		got, answer := n.search(p, text, time.Minute)
		if !slices.Equal(got, want) || answer.Summary != (podlogs.Summary{Searched: true}) {
			t.Errorf("%q: got %q and %+v, want %q", text, got, answer.Summary, want)
		}
	}
	if got, answer := n.search(p, "über", 0); len(got) > 0 || !answer.TimedOut || answer.Progress[0].Error != "" {
		t.Errorf("without time, the search gives %+v", answer)
	}
}

func TestDumpIsAMergedSnapshot(t *testing.T) {
	n := newNode(t)
	living := pod("ns", 1)
	deleted := pod("ns", 2)
	n.retire(deleted, record(2, "deleted")+record(9, "too new"))
	n.put(living, "main/0.log", record(0, "too old")+record(1, "previous")+strings.Repeat("x", 40_000)+record(1, "no record"))
	n.put(living, "main/1.log.2", record(3, "rotated")+piece(4, "long"))
	n.put(living, "main/1.log.1", "")
	n.put(living, "main/1.log", record(6, "line")+strings.TrimSuffix(record(7, "torn"), "\n"))
	n.put(living, "side/0.log", record(5, "side"))
	request := podlogs.Read{Until: time.Unix(8, 0), Sources: []podlogs.Source{
		{ID: living.ID, Since: time.Unix(1, 0)}, {ID: deleted.ID}, {ID: pod("ns", 3).ID},
	}}
	var got []string
	for entry := range n.Dump(t.Context(), request) {
		testkit.Must(t, os.RemoveAll(n.path(living, "")))
		if entry.End {
			entry.Text = "END"
		}
		got = append(got, entry.Text+entry.Error)
	}
	if want := "previous deleted rotated long line side END"; strings.Join(got, " ") != want {
		t.Errorf("got %.20q, want %q", got, want)
	}
}
