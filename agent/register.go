package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// nodeFile keeps the Node as it was registered last.
	nodeFile = "node.json"
	// aloneAfter is how long a node that has been in the cluster waits for a server before it runs what it can alone.
	aloneAfter = 3 * time.Second
)

// register registers the Node. Where no server answers, a node that was registered before goes on with what it was then:
// its static pods need no server, and neither do the pods that run.
func (a *agent) register(ctx context.Context, registrar *node.Registrar) error {
	before, err := registered(a.data(nodeFile))
	if err != nil {
		return err
	}
	waiting, cancel := ctx, context.CancelFunc(func() {})
	if before != nil {
		waiting, cancel = context.WithTimeout(ctx, aloneAfter)
	}
	defer cancel()
	a.node, err = registrar.Register(waiting)
	if err != nil && waiting.Err() != nil && ctx.Err() == nil {
		a.Log.Warn("no server answers; the node goes on as it was registered last", "pods", before.Spec.PodCIDR)
		a.node = before
		return checkOriginal(ctx, a)
	}
	if err != nil {
		return err
	}
	if err := checkOriginal(ctx, a); err != nil {
		return err
	}
	data, err := json.Marshal(a.node)
	if err != nil {
		return err
	}
	return datadir.WriteFile(a.data(nodeFile), data)
}

// registered is the Node as it was last; nil if it never was.
func registered(file string) (*corev1.Node, error) {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	n := &corev1.Node{}
	if err == nil {
		err = json.Unmarshal(data, n)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; remove that one file, which the agent writes again", file, err)
	}
	return n, nil
}
