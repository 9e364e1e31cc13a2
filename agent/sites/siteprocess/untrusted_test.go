package siteprocess

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/internal/testkit"
)

func TestAChildThatSendsNonsenseIsReplaced(t *testing.T) {
	empty, _ := frame(report{})
	messages := map[string]string{"too long": "\xff\xff\xff\xff", "no CBOR": "\x00\x00\x00\x01\xff", "empty": string(empty)}
	for name, message := range messages {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, func(files Files) (Child, error) {
				killed := make(chan struct{})
				_, err := files.Control.WriteString(message)
				return Child{PID: 1, Kill: sync.OnceFunc(func() { close(killed) }), Wait: func() error {
					<-killed
					return files.Close()
				}}, err
			})
			f.events.await(t, "it sent an invalid message")
			testkit.Await(t, "the Supervisor is broken", func() bool { return f.Broken() != nil })
		})
	}
}

func TestTheDialsOfAChildAreBounded(t *testing.T) {
	d := dialer{dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}}
	defer d.running.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for started := 0; d.start(ctx, dialRequest{Timeout: time.Hour}); started++ {
		if started > 10_000 {
			t.Fatal("there is no bound")
		}
	}
}

func TestAChildHasOnlyItsOwnMetrics(t *testing.T) {
	var scrape bytes.Buffer
	for _, name := range []string{droppedLines, "kubelet_running_pods", droppedLines} {
		testkit.Must(t, cbor.NewEncoder(&scrape).Encode(sample{Name: name, Type: prometheus.CounterValue}))
	}
	out := make(chan prometheus.Metric, 3)
	if err := readSamples(&scrape, 0, out); err == nil || len(out) != 1 {
		t.Errorf("got %d metrics and %v", len(out), err)
	}
	endless := io.MultiReader(strings.NewReader("\x5a\xff\xff\xff\xff"), zeros{})
	if err := readSamples(endless, 0, out); err == nil || !strings.Contains(err.Error(), "more than 64 MiB") {
		t.Errorf("an endless sample gives %v", err)
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func TestTheLogOfAChildIsQuotedAndBounded(t *testing.T) {
	var log texts
	o := output{log: slog.New(slog.NewTextHandler(&log, nil))}
	const flood = 100 * maxLogLines
	o.copyLog(strings.NewReader(`{"level":"WARN","msg":"a\nb","key":1}` + "\npanic: \x1b\n" + strings.Repeat("x\n", flood)))
	for _, want := range []string{`level=WARN msg="a\nb" process=sites key=1`, `process=sites line="panic: \x1b"`, "is logging too fast"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s", want)
		}
	}
	if lines := strings.Count(log.String(), "\n"); lines > flood/2 {
		t.Errorf("the log has %d lines", lines)
	}
}
