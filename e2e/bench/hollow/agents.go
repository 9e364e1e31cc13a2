package hollow

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/holt-project/holt/e2e/bench/peers/work"
)

// sitesPath is a feed that the server ends every few minutes.
const sitesPath = "/holt/v1/sites?"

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
		sitesPath,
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
	failed  atomic.Pointer[error]
	wg      sync.WaitGroup
}

// Connect adds agents until there are count. They end with ctx.
func (a *Agents) Connect(ctx context.Context, count int) error {
	revision, err := a.revision(ctx)
	for ; err == nil && a.count < count; a.count++ {
		var c *connection
		c, err = a.dial(ctx, Name(a.count), revision)
		if err == nil {
			a.wg.Go(func() {
				err := c.hold(ctx)
				if ctx.Err() == nil {
					a.failed.CompareAndSwap(nil, &err)
				}
			})
		}
	}
	return err
}

// Resumed counts the watches that the server has ended early.
func (a *Agents) Resumed() int64 { return a.resumed.Load() }

// Wait returns when all agents have ended, with the error of the first that lost its connection.
func (a *Agents) Wait() error {
	a.wg.Wait()
	if err := a.failed.Load(); err != nil {
		return fmt.Errorf("an agent lost its connection: %w", *err)
	}
	return nil
}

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
