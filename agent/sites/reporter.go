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
	reportTimeout    = 10 * time.Second
	leaveTimeout     = time.Second
	portPollInterval = 5 * time.Millisecond
)

// reporter keeps the node's report in its Node. It has its own goroutine, so that a slow server does not delay routing changes.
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

// setFindings stores the findings, and reports whether they have changed. run writes them at its next periodic check.
func (r *reporter) setFindings(f external.Findings) bool {
	previous := ptr.Deref(r.findings.Swap(&f), external.Findings{})
	return !reflect.DeepEqual(f, previous)
}

// awaitPort reports whether sites are served on a port that the table asks for. It waits until the report lists the port as
// open or blocked, because a starting agent gets the requests in its backlog before it has a report.
func (r *reporter) awaitPort(ctx context.Context, port uint16) bool {
	for {
		report := ptr.Deref(r.report.Load(), feed.Report{})
		if slices.Contains(report.Ports, port) {
			return true
		}
		if report.Blocked[port] != "" || !sleep.For(ctx, portPollInterval) {
			return false
		}
	}
}

func (r *reporter) text() string {
	report := *r.report.Load()
	report.External = ptr.Deref(r.findings.Load(), external.Findings{})
	return report.String()
}

// run writes the report whenever it differs from the Node's annotation, so it also restores the report after the Node is
// registered again.
func (r *reporter) run(ctx context.Context) {
	var again <-chan time.Time
	written := ""
	for {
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

// leave removes the node from the status of Ingresses and Gateways while it is still serving.
func (r *reporter) leave() {
	if last := r.report.Load(); last != nil && last.String() != "" {
		report := *last
		report.Leaving = true
		r.write(context.Background(), report.String(), leaveTimeout)
	}
}

// write sets the Node's report annotation, or removes it if text is empty. A failure is only logged, because run writes
// again for as long as the annotation differs.
func (r *reporter) write(ctx context.Context, text string, timeout time.Duration) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	annotations := map[string]any{feed.ReportAnnotation: nil}
	if text != "" {
		annotations[feed.ReportAnnotation] = text
	}
	patch := client.Request{
		Method:      http.MethodPatch,
		Path:        client.Path(corev1.SchemeGroupVersion.WithResource("nodes"), "", r.name, ""),
		ContentType: string(types.MergePatchType),
		Body:        map[string]any{"metadata": map[string]any{"annotations": annotations}},
	}
	err := r.api.Do(limited, patch, nil)
	if err != nil && ctx.Err() == nil {
		r.log.Warn("cannot report the status of site ports to the servers", "error", err)
	}
}
