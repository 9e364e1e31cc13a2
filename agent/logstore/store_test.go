package logstore_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/testkit"
)

type node struct {
	*logstore.Store
	t     testing.TB
	dir   string
	paths nodepaths.Paths
}

func newNode(t testing.TB) *node {
	n := &node{t: t, dir: filepath.Join(t.TempDir(), logstore.DirName), paths: nodepaths.Paths{Logs: t.TempDir()}}
	n.restart()
	return n
}

func (n *node) restart() {
	if n.Store != nil {
		n.Close()
	}
	n.Store = logstore.Open(n.dir, n.paths, slog.New(slog.DiscardHandler))
	n.t.Cleanup(n.Close)
}

func pod(namespace string, number int) podlogs.Pod {
	return podlogs.Pod{ID: podlogs.ID{Namespace: namespace, Name: "web", UID: fmt.Sprint(number)}}
}

func (n *node) path(p podlogs.Pod, file string) string {
	return nodepaths.PodLog{Paths: n.paths, Namespace: p.Namespace, Name: p.Name, UID: p.UID}.Dir(file)
}

func (n *node) put(p podlogs.Pod, file, content string) {
	testkit.Must(n.t, os.MkdirAll(filepath.Dir(n.path(p, file)), 0o755))
	testkit.Must(n.t, os.WriteFile(n.path(p, file), []byte(content), 0o600))
}

func (n *node) retire(p podlogs.Pod, content string) {
	n.t.Helper()
	n.put(p, "main/0.log", content)
	testkit.Must(n.t, n.Retire(p))
	if _, err := os.Stat(n.path(p, "")); err == nil {
		n.t.Fatal("the pod's folder stays")
	}
}

func record(second int, text string) string {
	return time.Unix(int64(second), 0).UTC().Format(time.RFC3339) + " stdout F " + text + "\n"
}

// read advances the source's cursors.
func (n *node) read(source *podlogs.Source) (texts []string, answer podlogs.Answer) {
	answer = n.Read(n.t.Context(), podlogs.Read{Sources: []podlogs.Source{*source}, Limit: podlogs.Limit{Lines: podlogs.MaxLines, Bytes: podlogs.MaxBytes}})
	source.After = answer.Progress[0].Cursors
	for _, line := range answer.Lines {
		texts = append(texts, line.Text)
	}
	return texts, answer
}

func (n *node) want(p podlogs.Pod, want ...string) {
	n.t.Helper()
	if got, _ := n.read(&podlogs.Source{ID: p.ID}); !slices.Equal(got, want) {
		n.t.Errorf("%v has %.40q, want %.40q", p.ID, got, want)
	}
}

func (n *node) usage() (files int, bytes int64) {
	entries, _ := os.ReadDir(n.dir)
	for _, e := range entries {
		info, err := e.Info()
		testkit.Must(n.t, err)
		bytes += info.Size()
	}
	return len(entries), bytes
}

var fullLog = strings.Repeat(record(2, strings.Repeat("x", 100)), 2100)

func TestTheEndsOfBothAttemptsStay(t *testing.T) {
	n := newNode(t)
	p := pod("a", 1)
	n.put(p, "main/1.log.1", fullLog)
	n.put(p, "main/1.log", record(3, "last"))
	n.retire(p, record(2, "first")+fullLog+record(2, "panic"))
	n.restart()
	got, _ := n.read(&podlogs.Source{ID: p.ID})
	got = slices.Compact(got)
	if len(got) != 4 || got[1] != "panic" || got[3] != "last" {
		t.Errorf("%.10q", got)
	}
	if _, bytes := n.usage(); bytes>>10 != logstore.ContainerBytes>>10 {
		t.Errorf("%d bytes are kept", bytes)
	}
}

// A busy node replaces its 110 pods twice a day.
func TestBoundsHoldAfterTenTimesTheUsualChurn(t *testing.T) {
	testkit.Slow(t)
	n := newNode(t)
	n.retire(pod("quiet", 0), record(1, "kept"))
	for _, churn := range []struct {
		namespace, log string
		pods           int
	}{{"many", record(1, "x"), 2200}, {"large", fullLog, 300}} {
		for i := range churn.pods {
			n.retire(pod(churn.namespace, i), churn.log)
			if i == churn.pods/2 {
				n.restart()
			}
		}
		if files, bytes := n.usage(); files > logstore.MaxFiles || bytes > logstore.MaxBytes {
			t.Errorf("%d files with %d bytes", files, bytes)
		}
		n.want(pod("quiet", 0), "kept")
		n.want(pod("many", 2199), "x")
		n.want(pod(churn.namespace, 0))
	}
}

func TestLogsExpireAcrossARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		for i := range 2 {
			n.retire(pod("a", i), record(1, "x"))
			time.Sleep(time.Hour + time.Second)
		}
		n.restart()
		time.Sleep(21 * time.Hour)
		for want := 2; want >= 0; want-- {
			if files, _ := n.usage(); files != want {
				t.Errorf("%d files, want %d", files, want)
			}
			time.Sleep(time.Hour)
		}
	})
}

func TestOffRemovesAllAndKeepsNothing(t *testing.T) {
	n := newNode(t)
	n.retire(pod("a", 1), record(1, "x"))
	n.SetOff(true)
	n.retire(pod("a", 2), record(1, "x"))
	if files, _ := n.usage(); files != 0 {
		t.Errorf("%d files", files)
	}
	n.SetOff(false)
	n.retire(pod("a", 3), record(1, "x"))
	n.want(pod("a", 3), "x")
}

func TestTheLeftoversOfAKilledAgentDoNoHarm(t *testing.T) {
	n := newNode(t)
	p := pod("a", 1)
	n.put(p, "side/0.log", record(2, "side"))
	n.retire(p, record(1, "main"))
	for _, torn := range []string{"unfinished", "a_2"} {
		testkit.Must(t, os.WriteFile(filepath.Join(n.dir, torn), []byte(`{"vers`), 0o600))
	}
	n.restart()
	n.retire(p, record(1, "main")) // half of the folder was removed
	n.want(p, "main", "side")
	if files, _ := n.usage(); files != 2 || len(n.Find(podlogs.Find{Namespace: "a", Name: "web"}, nil)) != 1 {
		t.Errorf("%d files, or the whole file is not found", files)
	}
	p.Created = time.Now() // a static pod has returned
	n.retire(p, record(3, "again"))
	n.want(p, "again")
}

func TestAFailedCopyDoesNotFailTheRemoval(t *testing.T) {
	n := newNode(t)
	testkit.Must(t, os.WriteFile(n.dir, nil, 0o600))
	n.retire(pod("a", 1), record(1, "x"))
}

func TestAPodHasOnlyItsOwnLogs(t *testing.T) {
	n := newNode(t)
	other := pod("other", 1)
	p := pod("a", 2)
	n.put(other, "main/0.log", record(1, "secret"))
	n.put(p, "main/0.log", "")
	testkit.Must(t, os.Symlink(n.path(other, "main/0.log"), n.path(p, "main/1.log")))
	n.want(p)
	n.retire(p, "")
	n.want(p)
	p.UID = "2/../other_web_1"
	n.want(p)
	testkit.Must(t, n.Retire(other))
	other.Name = "allowed"
	n.want(other)
}

func TestACursorNeitherLosesNorRepeats(t *testing.T) {
	n := newNode(t)
	p := pod("a", 1)
	source := &podlogs.Source{ID: p.ID}
	next := func(want string, cut bool) {
		t.Helper()
		if got, answer := n.read(source); strings.Join(got, " ") != want || answer.Cut != cut {
			t.Errorf("got %q, cut %v; want %q", got, answer.Cut, want)
		}
	}
	log := record(5, "one") + record(5, "same-time")
	n.put(p, "main/0.log", log[:len(log)-3])
	next("one", false)
	n.put(p, "main/0.log.1", log)
	n.put(p, "main/0.log", "")
	next("same-time", false)
	n.put(p, "main/0.log", record(1, "clock-set-back"))
	next("clock-set-back", false)
	testkit.Must(t, os.RemoveAll(n.path(p, "main")))
	n.put(p, "main/9.log", record(7, "after-a-gap"))
	next("after-a-gap", true)
	n.put(p, "main/10.log", record(8, "deleted"))
	testkit.Must(t, n.Retire(p))
	next("deleted", false)
	next("", false)
}

// FuzzReadingBackwards puts rubbish between records of many lengths.
func FuzzReadingBackwards(f *testing.F) {
	f.Add([]byte{0, 255, 255, 1, 255, 128, 200, 255, 3}, uint32(0))
	f.Add([]byte{255, 7, 255}, uint32(crilog.MaxRecord))
	f.Add([]byte{1, 2}, uint32(99_999))
	f.Fuzz(func(t *testing.T, lengths []byte, rubbish uint32) {
		var log strings.Builder
		var want []string
		for i, length := range lengths[:min(len(lengths), 20)] {
			text := strings.Repeat("x", int(length)*(crilog.MaxLine-1)/255)
			want = append(want, text+"\uFFFD")
			log.WriteString("\n" + record(i, text+"\xff") + strings.Repeat("\x00", int(rubbish%100_000)))
		}
		n := newNode(t)
		p := pod("a", 1)
		n.put(p, "main/0.log", log.String())
		n.want(p, want...)
	})
}

func BenchmarkRetire(b *testing.B) {
	for name, off := range map[string]bool{"kept": false, "off": true} {
		b.Run(name, func(b *testing.B) {
			n := newNode(b)
			n.SetOff(off)
			for i := 0; b.Loop(); i++ {
				n.retire(pod("a", i), fullLog)
			}
		})
	}
}
