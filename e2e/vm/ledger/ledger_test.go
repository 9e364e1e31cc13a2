package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// logs have reports without times and nodes. The writer a has acknowledged the records 1 and 2.
var logs = []struct{ name, reports, want string }{
	{"a failover", "b start,b found a:2,b ack 3", "found all 2 "},
	{"an unacknowledged record survives", "b start,b found a:3,b ack 4", "found all 2 "},
	{"an unacknowledged record is lost", "b start,b found a:3,c start,c found a:2", "found all 2 "},
	{"a late report of a record that both copies have", "b start,b found a:3,a ack 3", "found all 3 "},
	{"a writer dies before it reads", "b start,c start,c found a:2", "3 writers"},
	{"a lost record", "b start,b found a:1", "lost or stale: b"},
	{"an empty volume", "b start,b found", "lost or stale: b"},
	{"a stale copy", "b start,b found a:2,b ack 3,c start,c found a:2", "records 3 to 3, which b"},
	{"a stale copy with a record of the same number", "b start,b found a:2,b ack 3,c start,c found a:3", "lost or stale: c"},
	{"an overwritten record", "b start,b found x:1 a:2", "lost or stale: b"},
	{"the old writer goes on", "b start,b found a:2,b ack 3,a ack 3", "two writers: a"},
	{"nobody has looked", "b start", "proves nothing"},
	{"a gap", "a ack 4", "malformed"},
	{"a record before the read", "b start,b ack 3", "malformed"},
	{"an unknown writer", "b found a:2", "malformed"},
}

func logOf(reports string) (log string) {
	for report := range strings.SplitSeq("a start,a found,a ack 1,a ack 2,"+reports, ",") {
		log += "0 " + strings.Replace(report, " ", " node ", 1) + "\n"
	}
	return log
}

func TestJudge(t *testing.T) {
	for _, l := range logs {
		if got := fmt.Sprint(judge(logOf(l.reports))); !strings.Contains(got, l.want) {
			t.Errorf("%s: the judge says %q, want %q", l.name, got, l.want)
		}
	}
}

func FuzzJudge(f *testing.F) {
	for _, l := range logs {
		f.Add(logOf(l.reports))
	}
	f.Fuzz(func(t *testing.T, log string) {
		if summary, err := judge(log); (summary == "") == (err == nil) {
			t.Errorf("the judge says %q and %v, want exactly one", summary, err)
		}
	})
}

// TestWritersAndTheirLog runs real writers on a file that gets a torn end, and then loses a record.
func TestWritersAndTheirLog(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "records")
	log := filepath.Join(folder, "test.log")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	go func() { _ = collect(t.Context(), listener, folder) }()
	verdictAfterWriter := func() string {
		testkit.Must(t, write(&twoRecords{Context: t.Context()}, listener.Addr().String(), "test", "node", file))
		text, err := os.ReadFile(log)
		testkit.Must(t, err)
		return fmt.Sprint(judge(string(text)))
	}
	verdictAfterWriter()
	testkit.Must(t, os.Truncate(file, 3*recordSize+5))
	if got := verdictAfterWriter(); !strings.Contains(got, "found all 2 ") {
		t.Errorf("with a torn end, the judge says %q", got)
	}
	testkit.Must(t, os.Truncate(file, 3*recordSize))
	if got := verdictAfterWriter(); !strings.Contains(got, "records 3 to 4") {
		t.Errorf("without record 4, the judge says %q", got)
	}
}

// twoRecords ends a writer after its second record.
type twoRecords struct {
	context.Context
	asked int
}

func (c *twoRecords) Err() error {
	c.asked++
	if c.asked > 2 {
		return context.Canceled
	}
	return nil
}
