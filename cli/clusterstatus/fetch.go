package clusterstatus

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

const (
	fetchTimeout = 20 * time.Second
	logTimeout   = 6 * time.Second
	// concurrentLogs is as many diagnoses as a server makes for one user at a time.
	concurrentLogs = 4
)

// Fetch gets the report from the first server that responds.
func Fetch(ctx context.Context, c *client.Client) (*holtapi.Overview, error) {
	return fetch(ctx, c, client.Request{Method: http.MethodGet, Path: holtapi.PathOverview})
}

// FetchNamespace gets the report about one namespace.
func FetchNamespace(ctx context.Context, c *client.Client, namespace string) (*holtapi.Overview, error) {
	query := url.Values{"namespace": {namespace}}
	return fetch(ctx, c, client.Request{Method: http.MethodGet, Path: holtapi.PathNamespaceOverview, Query: query.Encode()})
}

func fetch(ctx context.Context, c *client.Client, request client.Request) (*holtapi.Overview, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	var r holtapi.Overview
	switch err := c.Do(ctx, request, &r); {
	case apierrors.IsNotFound(err), apierrors.IsBadRequest(err), apierrors.IsForbidden(err), apierrors.IsUnauthorized(err), client.IsUnknownAuthority(err):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("could not get a report from any server; run systemctl status holt@server on the servers:\n%w", err)
	}
	return &r, nil
}

// AddLogLines fills in the logs of all problems, or only of those on the first screen. It asks for the diagnosis of each object,
// because that route checks the user's right to read logs. A log that cannot be fetched in time stays without lines.
func AddLogLines(ctx context.Context, c *client.Client, r *holtapi.Overview, all bool) {
	if r.Leader == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	var wg sync.WaitGroup
	seats := make(chan struct{}, concurrentLogs)
	for i := range r.Problems {
		p := &r.Problems[i]
		isShown := all || i < detailedProblems
		if p.Log == nil || !p.NeedsAttention() || !isShown {
			continue
		}
		seats <- struct{}{}
		wg.Go(func() {
			addLogLines(ctx, c, p)
			<-seats
		})
	}
	wg.Wait()
}

func addLogLines(ctx context.Context, c *client.Client, p *holtapi.Problem) {
	kind, name, _ := strings.Cut(p.Object, "/")
	query := url.Values{"kind": {kind}, "namespace": {p.Namespace}, "name": {name}}
	var d holtapi.Diagnosis
	if err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathDiagnosis, Query: query.Encode()}, &d); err != nil {
		return
	}
	for _, f := range d.Findings {
		if f.Log != nil && (f.Log.Pod == p.Log.Pod || p.Log.Pod == "") {
			p.TakeLog(f)
			return
		}
	}
}
