package hollow

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/e2e/bench/peers/work"
)

// watchesOf returns the paths and queries that a node watches, without the revision.
func watchesOf(node string, holt bool) []string {
	all := []string{
		podsPath + "?fieldSelector=spec.nodeName%3D" + node,
		nodesPath + "?fieldSelector=metadata.name%3D" + node,
		"/api/v1/services?",
	}
	if !holt { // a kubelet and kube-proxy have these at least
		return append(all, slicesPath+"?")
	}
	return append(all,
		slicesPath+"?view=peer",
		nodesPath+"?view=peer",
		"/apis/networking.k8s.io/v1/networkpolicies?",
		"/apis/networking.k8s.io/v1/servicecidrs?",
		"/api/v1/persistentvolumes?fieldSelector=spec.local.node%3D"+node,
		"/apis/volumes.holt.dev/v1/volumecopies?fieldSelector=spec.copies.node%3D"+node,
		"/api/v1/configmaps?fieldSelector=metadata.namespace%3Dkube-system,metadata.name%3Dholt-dns",
		"/holt/v1/sites?",
	)
}

// Agents are the connections of nodes. Each holds the watches of a real agent, under its node's name, and discards the events.
type Agents struct {
	// API is the server's base URL, and TLS is an administrator's.
	API string
	TLS *tls.Config
	// Holt adds what only Holt's agents do: further watches, and a ping after each silent second.
	Holt bool
	// Admin reads the revision at which a watch begins.
	Admin *work.Client

	count   int
	resumed atomic.Int64
	wg      sync.WaitGroup
}

// Connect adds agents until there are count. They end with ctx.
func (a *Agents) Connect(ctx context.Context, count int) error {
	revision, err := a.revision(ctx)
	for ; err == nil && a.count < count; a.count++ {
		transport := &http.Transport{TLSClientConfig: a.TLS.Clone(), ForceAttemptHTTP2: true, DisableCompression: true}
		if a.Holt {
			transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: time.Second, PingTimeout: 40 * time.Second}
		}
		context.AfterFunc(ctx, transport.CloseIdleConnections)
		for _, path := range watchesOf(Name(a.count), a.Holt) {
			w := agentWatch{a, transport, Name(a.count), path}
			body, err := w.open(ctx, revision)
			if err != nil {
				return err
			}
			a.wg.Go(func() { w.hold(ctx, body) })
		}
	}
	return err
}

// Resumed counts the watches that the server has ended.
func (a *Agents) Resumed() int64 { return a.resumed.Load() }

// Wait returns when all agents have ended.
func (a *Agents) Wait() { a.wg.Wait() }

func (a *Agents) revision(ctx context.Context) (string, error) {
	body, err := a.Admin.Open(ctx, work.Request{Method: http.MethodGet, Path: "/api/v1/namespaces", Query: "limit=1"})
	if err != nil {
		return "", err
	}
	var list struct {
		Metadata struct{ ResourceVersion string }
	}
	err = errors.Join(json.NewDecoder(body).Decode(&list), body.Close())
	return list.Metadata.ResourceVersion, err
}

type agentWatch struct {
	*Agents
	transport  *http.Transport
	node, path string
}

func (w agentWatch) open(ctx context.Context, revision string) (io.ReadCloser, error) {
	url := w.API + w.path + "&watch=1&allowWatchBookmarks=true&resourceVersion=" + revision
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header = http.Header{"Impersonate-User": {"system:node:" + w.node}, "Impersonate-Group": {"system:nodes"}}
	response, err := w.transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		text, err := io.ReadAll(io.LimitReader(response.Body, 500))
		return nil, errors.Join(fmt.Errorf("watch %s: %s: %s", w.path, response.Status, text), err, response.Body.Close())
	}
	return response.Body, nil
}

// hold reads a watch, and opens it again whenever it ends.
func (w agentWatch) hold(ctx context.Context, body io.ReadCloser) {
	for {
		if body != nil {
			_, _ = io.Copy(io.Discard, body) // each end is counted
			_ = body.Close()
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
		w.resumed.Add(1)
		revision, _ := w.revision(ctx) // after a failure, the watch begins anywhere, or is counted again
		body, _ = w.open(ctx, cmp.Or(revision, "0"))
	}
}
