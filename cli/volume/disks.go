package volume

import (
	"context"
	"fmt"
	"maps"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// survey has the cluster's nodes, and what they report about their disks.
type survey struct {
	volumedata.Disks
	nodes map[string]*corev1.Node
}

func (c Cluster) survey(ctx context.Context) (survey, error) {
	all, err := list[corev1.Node](ctx, c.API, nodes, "", "")
	if err != nil {
		return survey{}, err
	}
	byName := map[string]*corev1.Node{}
	for _, node := range all {
		byName[node.Name] = &node
	}
	return survey{Disks: volumedata.NewDisks(maps.Values(byName)), nodes: byName}, nil
}

// lookUp returns the records with a name, which may be none at all. It fails for a volume that Holt does not store.
func (c Cluster) lookUp(ctx context.Context, name string) (stored, error) {
	v := stored{name: name}
	pv := &corev1.PersistentVolume{}
	if err := c.API.Get(ctx, volumes, "", name, pv); err == nil {
		v.pv = pv
	} else if !apierrors.IsNotFound(err) {
		return v, err
	}
	if record, err := c.record(ctx, name); err == nil {
		v.record = record
	} else if !apierrors.IsNotFound(err) {
		return v, err
	}
	if v.pv != nil && !hasRecord(v.pv) && !isLocal(v.pv) {
		return v, errForeign(name)
	}
	return v, nil
}

// ask asks an agent to apply one of volumedata's operations to data that it has reported.
func (c Cluster) ask(ctx context.Context, f volumedata.Found, operation string) error {
	path := client.Path(nodes, "", f.Node, "proxy") + volumedata.RoutePrefix + string(f.Kind) + "/" + f.Volume + "/" + operation
	if err := c.API.Do(ctx, client.Request{Method: http.MethodPost, Path: path}, nil); err != nil {
		return fmt.Errorf("volume %s on node %s: %w", f.Volume, f.Node, explainAgentError(f.Node, err))
	}
	return nil
}
