package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// offlineStartAfter is how long a node that was registered before waits for a server. Then it starts without one.
const offlineStartAfter = 3 * time.Second

// RegisterOrResume registers the Node and saves it in file. If no server answers, it returns the saved Node instead, because
// static pods and running pods need no server. A node without the file waits until ctx ends. check may reject the Node. A
// rejection is an error, and so is a failure to save unless the disk is full. The returned Node must then not be used.
func (r *Registrar) RegisterOrResume(ctx context.Context, file string, check func(*corev1.Node) error) (*corev1.Node, error) {
	before, err := readSaved(file)
	if err != nil {
		return nil, err
	}
	waiting := ctx
	cancel := context.CancelFunc(func() {})
	if before != nil {
		waiting, cancel = context.WithTimeout(ctx, offlineStartAfter)
	}
	defer cancel()
	n, err := r.Register(waiting)
	if err != nil && waiting.Err() != nil && ctx.Err() == nil {
		// Only the timeout above can cause this, so before is not nil.
		r.log.Warn("no server answers; continuing with the node's last registration", "pods", before.Spec.PodCIDR)
		return before, check(before)
	}
	if err != nil {
		return nil, err
	}
	if err := check(n); err != nil {
		return nil, err
	}
	err = Save(file, n)
	if !datadir.IsFull(err) {
		return n, err
	}
	r.log.Warn("cannot save the node's registration because the disk is full; continuing without saving it", "error", err)
	if before != nil && !slices.Equal(dualstack.PodSubnets(before), dualstack.PodSubnets(n)) {
		// A start without a server must not use the former subnet, which may belong to another node.
		return n, os.Remove(file)
	}
	return n, nil
}

// Save writes the file of RegisterOrResume.
func Save(file string, n *corev1.Node) error {
	data, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return datadir.WriteFile(file, data)
}

// readSaved returns nil if the file does not exist.
func readSaved(file string) (*corev1.Node, error) {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	n := &corev1.Node{}
	if err == nil {
		err = json.Unmarshal(data, n)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; remove only this file, and the agent will recreate it", file, err)
	}
	return n, nil
}
