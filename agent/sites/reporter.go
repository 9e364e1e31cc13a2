package sites

import (
	"context"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	reportTimeout = 10 * time.Second
	leaveTimeout  = time.Second
	portPoll      = 5 * time.Millisecond
)

// reporter keeps the node's report in its Node. It has its own goroutine, so a slow server delays no table.
type reporter struct {
	api    API
	name   string
	node   func() *corev1.Node
	log    *slog.Logger
	report atomic.Pointer[feed.Report]
	wake   chan struct{}
	// findings are added to the report.
	findings atomic.Pointer[external.Findings]
}

func newReporter(cfg Config) *reporter {
	return &reporter{api: cfg.API, name: cfg.NodeName, node: cfg.Node, log: cfg.Log, wake: make(chan struct{}, 1)}
}

func (r *reporter) set(report feed.Report) {
	if old := r.report.Swap(&report); old == nil || old.String() != report.String() {
		signal(r.wake)
	}
}

// setFindings reports whether the findings have changed. The next retry of run writes them.
func (r *reporter) setFindings(f external.Findings) bool {
	return !reflect.DeepEqual(f, ptr.Deref(r.findings.Swap(&f), external.Findings{}))
}

// awaitPort reports whether sites have a wanted port of this node. It waits until the report names the port, because the
// requests in the backlog of a starting agent come sooner.
func (r *reporter) awaitPort(ctx context.Context, port uint16) bool {
	for {
		report := ptr.Deref(r.report.Load(), feed.Report{})
		if open := slices.Contains(report.Ports, port); open || report.Blocked[port] != "" || !sleep.For(ctx, portPoll) {
			return open
		}
	}
}

func (r *reporter) text() string {
	report := *r.report.Load()
	report.External = ptr.Deref(r.findings.Load(), external.Findings{})
	return report.String()
}

// run also restores the report of a Node that was registered anew.
func (r *reporter) run(ctx context.Context) {
	var again <-chan time.Time
	for written := ""; ; {
		select {
		case <-r.wake:
		case <-again:
		case <-ctx.Done():
			return
		}
		again = time.After(retryInterval)
		text := r.text()
		node := r.node()
		switch {
		case node == nil:
		case text != written || text != node.Annotations[feed.ReportAnnotation]: // the cached Node may lack the last write
			r.write(ctx, text, reportTimeout)
			written = text
		case text == "":
			again = nil
		}
	}
}

// leave takes the node out of the statuses while it still serves.
func (r *reporter) leave() {
	if last := r.report.Load(); last != nil && last.String() != "" {
		report := *last
		report.Leaving = true
		r.write(context.Background(), report.String(), leaveTimeout)
	}
}

func (r *reporter) write(ctx context.Context, text string, timeout time.Duration) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	annotations := map[string]any{feed.ReportAnnotation: nil}
	if text != "" {
		annotations[feed.ReportAnnotation] = text
	}
	err := r.api.Do(limited, client.Request{Method: http.MethodPatch, Path: client.Path(corev1.SchemeGroupVersion.WithResource("nodes"), "", r.name, ""),
		ContentType: string(types.MergePatchType), Body: map[string]any{"metadata": map[string]any{"annotations": annotations}}}, nil)
	if err != nil && ctx.Err() == nil {
		r.log.Warn("the ports of sites could not be reported", "error", err)
	}
}
