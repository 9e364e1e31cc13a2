package hollow

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/holt-project/holt/e2e/bench/peers/work"
)

// pod is what is read of one.
type pod struct {
	Metadata struct{ Name, Namespace, UID, ResourceVersion, DeletionTimestamp string }
	Spec     struct{ NodeName string }
	Status   struct{ Phase string }
	number   int64 // in the order of their binding
}

// watch finds the pods that are bound. kube-apiserver ends watches that it has more to tell than they read at once; they go
// on from where they were, as those of any client.
func (n *Nodes) watch() error {
	// the DeletionTimestamp of each pod that was passed on
	seen := map[string]string{}
	from := ""
	for n.ctx.Err() == nil {
		body, err := n.clients[0].Open(n.ctx, work.Request{Method: http.MethodGet, Path: podsPath, Query: "watch=1&resourceVersion=" + from})
		if err != nil {
			return err
		}
		last, err := n.follow(json.NewDecoder(body), seen)
		err = errors.Join(err, body.Close())
		if err != nil && n.ctx.Err() == nil {
			return fmt.Errorf("the watch of all pods: %w", err)
		}
		from = cmp.Or(last, from)
	}
	return nil
}

// follow reads a watch until it ends, and returns the revision of its last event.
func (n *Nodes) follow(stream *json.Decoder, seen map[string]string) (last string, err error) {
	for {
		var event struct {
			Type   string
			Object pod
		}
		if err := stream.Decode(&event); err != nil {
			if errors.Is(err, io.EOF) {
				return last, nil
			}
			return last, err
		}
		p := event.Object
		if event.Type == "ERROR" {
			return last, errors.New("it cannot go on from " + last)
		}
		last = p.Metadata.ResourceVersion
		deletion, known := seen[p.Metadata.UID]
		switch {
		case event.Type == "DELETED":
			delete(seen, p.Metadata.UID)
			n.gone.Add(1)
			continue
		case p.Spec.NodeName == "", known && (deletion != "" || p.Metadata.DeletionTimestamp == ""):
			continue
		case !known:
			p.number = n.bound.Add(1)
		}
		seen[p.Metadata.UID] = p.Metadata.DeletionTimestamp
		select {
		case n.pending <- p:
		case <-n.ctx.Done():
			return last, nil
		}
	}
}

// report says of one pod after the other that it runs, or removes it after its deletion.
func (n *Nodes) report(c *work.Client) error {
	for {
		select {
		case p := <-n.pending:
			request := p.remove()
			runs := p.Metadata.DeletionTimestamp == ""
			if runs {
				request = p.run()
			}
			request.Node = p.Spec.NodeName
			if _, err := c.Do(n.ctx, request); err != nil {
				return err
			}
			if runs {
				n.running.Add(1)
			}
		case <-n.ctx.Done():
			return nil
		}
	}
}
