package sites

import (
	"context"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sites/feed"
)

const (
	reportTimeout = 10 * time.Second
	leaveTimeout  = time.Second
)

// reporter keeps the node's report in its Node. It has its own goroutine, so a slow server delays no table.
type reporter struct {
	api    API
	name   string
	node   func() *corev1.Node
	log    *slog.Logger
	report atomic.Pointer[feed.Report]
	wake   chan struct{}
}

func newReporter(cfg Config) *reporter {
	return &reporter{api: cfg.API, name: cfg.NodeName, node: cfg.Node, log: cfg.Log, wake: make(chan struct{}, 1)}
}

func (r *reporter) set(report feed.Report) {
	if old := r.report.Swap(&report); old == nil || old.String() != report.String() {
		select {
		case r.wake <- struct{}{}:
		default:
		}
	}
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
		switch text, node := r.report.Load().String(), r.node(); {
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
