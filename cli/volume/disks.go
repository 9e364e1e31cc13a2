package volume

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
)

// reportTimeout limits the wait for an agent's whole report.
const reportTimeout = 10 * time.Second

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
		byName[node.Name] = c.withWholeReport(ctx, &node)
	}
	return survey{Disks: volumedata.NewDisks(maps.Values(byName)), nodes: byName}, nil
}

// withWholeReport asks a node's agent for what its report omits. If the agent does not answer, the report stays truncated, and says so.
func (c Cluster) withWholeReport(ctx context.Context, node *corev1.Node) *corev1.Node {
	if !volumedata.IsTruncated(node) {
		return node
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	var answer json.RawMessage
	path := client.Path(nodes, "", node.Name, "proxy") + volumedata.ReportRoute
	if err := c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: path}, &answer); err != nil {
		return node
	}
	return volumedata.WithReport(node, answer)
}

// surroundings returns what the ranking of a claim's data needs besides the reports. If the namespaces cannot be listed, they all
// count as existing.
func (c Cluster) surroundings(ctx context.Context, all []stored, claims claimIndex) volumedata.Surroundings {
	byName := map[string]volumedata.Volume{}
	byClaim := map[nodestats.ClaimRef][]volumedata.Volume{}
	for _, v := range all {
		byName[v.name] = v.records()
		if v.pv != nil && v.pv.Spec.ClaimRef != nil {
			key := nodestats.ClaimRef{Namespace: v.pv.Spec.ClaimRef.Namespace, Name: v.pv.Spec.ClaimRef.Name}
			byClaim[key] = append(byClaim[key], v.records())
		}
	}
	s := volumedata.Surroundings{Now: time.Now()}
	s.Claim = func(namespace, name string) *corev1.PersistentVolumeClaim {
		return claims[nodestats.ClaimRef{Namespace: namespace, Name: name}]
	}
	s.Volume = func(name string) volumedata.Volume { return cmp.Or(byName[name], volumedata.Volume{Name: name}) }
	s.VolumesOf = func(namespace, name string) []volumedata.Volume {
		return byClaim[nodestats.ClaimRef{Namespace: namespace, Name: name}]
	}
	s.Backup = func(namespace, name string) volumedata.Backup { return volumebackup.NewestOf(s.Claim(namespace, name)) }

	trash := sync.OnceValue(func() (newestFirst []holtapi.TrashedNamespace) {
		// If the server is too old, or the user may not see this trash, holt namespace restore could not use it either.
		_ = c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathNamespaceTrash}, &newestFirst)
		return newestFirst
	})
	s.Trashed = func(name string) ([]string, bool) {
		for _, namespace := range trash() {
			if namespace.Name == name {
				return namespace.Volumes, true
			}
		}
		return nil, false
	}

	existing, err := list[corev1.Namespace](ctx, c.API, namespaces, "", "")
	if err != nil {
		return s
	}
	namespaceNamed := map[string]*corev1.Namespace{}
	for i := range existing {
		namespaceNamed[existing[i].Name] = &existing[i]
	}
	s.Namespace = func(name string) *corev1.Namespace { return namespaceNamed[name] }
	return s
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
	return c.askWithQuery(ctx, f, operation, "")
}

func (c Cluster) askWithQuery(ctx context.Context, f volumedata.Found, operation, query string) error {
	path := client.Path(nodes, "", f.Node, "proxy") + volumedata.RoutePrefix + string(f.Kind) + "/" + f.Volume + "/" + operation
	if err := c.API.Do(ctx, client.Request{Method: http.MethodPost, Path: path, Query: query}, nil); err != nil {
		return fmt.Errorf("volume %s on node %s: %w", f.Volume, f.Node, explainAgentError(f.Node, err))
	}
	return nil
}
