package volume

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/contract/nodestats"
	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/podrules"
)

// statsTimeout keeps the list quick if a node has just failed.
const statsTimeout = 2 * time.Second

// Row describes one volume.
type Row struct {
	Namespace string   `json:"namespace,omitempty"`
	Claim     string   `json:"claim,omitempty"`
	Volume    string   `json:"volume"`
	Class     string   `json:"class"`
	Nodes     []string `json:"nodes"`
	Bytes     int64    `json:"bytes"`
	// UsedBytes is known while a pod has the volume mounted, and its node answers.
	UsedBytes *uint64       `json:"usedBytes,omitempty"`
	Pods      []string      `json:"pods,omitempty"`
	Health    copies.Health `json:"health"`
	Note      string        `json:"note,omitempty"`
}

// List returns the volumes of the classes local, sized and replicated. An empty node means all nodes.
func (c Cluster) List(ctx context.Context, node string) ([]Row, error) {
	all, err := c.storedOn(ctx, node)
	if err != nil {
		return nil, err
	}
	ready, err := c.readiness(ctx)
	if err != nil {
		return nil, err
	}
	if _, known := ready[node]; node != "" && !known && len(all) == 0 {
		return nil, fmt.Errorf("the cluster has no node %s; see kubectl get nodes", node)
	}
	running, err := list[corev1.Pod](ctx, c.API, pods, "", "")
	if err != nil {
		return nil, err
	}
	users := map[nodestats.ClaimRef][]string{}
	for _, pod := range running {
		if podrules.HasEnded(&pod) || pod.Spec.NodeName == "" {
			continue
		}
		for _, claim := range podrules.VolumeClaims(&pod) {
			key := nodestats.ClaimRef{Namespace: pod.Namespace, Name: claim}
			users[key] = append(users[key], pod.Name)
		}
	}
	incomplete := c.unfinishedImports(ctx)
	rows := []Row{}
	nodesToAsk := map[string]bool{}
	for _, v := range slices.DeleteFunc(all, stored.snapshot) {
		row := v.row(ready)
		if incomplete[v.name] {
			row.Note = strings.TrimSuffix("an import has not finished, so no pod can use the claim; "+row.Note, "; ")
		}
		row.Pods = users[row.key()]
		if row.Pods != nil && ready[v.node()] {
			nodesToAsk[v.node()] = true
		}
		rows = append(rows, row)
	}
	// If a node does not answer, usage prints a note, and UsedBytes stays nil for its volumes.
	used := c.usage(ctx, slices.Collect(maps.Keys(nodesToAsk)))
	for i, row := range rows {
		rows[i].UsedBytes = used[row.key()]
	}
	slices.SortStableFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Claim, b.Claim))
	})
	return rows, nil
}

// unfinishedImports returns the names of the volumes whose claims are marked as incomplete. If the claims cannot be listed,
// it only prints a note, because the rest of the list is still useful.
func (c Cluster) unfinishedImports(ctx context.Context) map[string]bool {
	all, err := list[corev1.PersistentVolumeClaim](ctx, c.API, claims, "", "")
	if err != nil {
		c.notef("Unfinished imports are not shown: %v", err)
		return nil
	}
	incomplete := map[string]bool{}
	for _, claim := range all {
		if claim.Annotations[transfer.IncompleteAnnotation] != "" {
			incomplete[claim.Spec.VolumeName] = true
		}
	}
	return incomplete
}

func (r Row) key() nodestats.ClaimRef {
	return nodestats.ClaimRef{Namespace: r.Namespace, Name: r.Claim}
}

func (v stored) row(ready map[string]bool) Row {
	verdict := v.health(ready)
	row := Row{Volume: v.name, Health: verdict.Health, Note: verdict.Reason}
	if v.pv != nil {
		row.Class = v.pv.Spec.StorageClassName
		row.Bytes = v.pv.Spec.Capacity.Storage().Value()
	} else {
		row.Bytes = v.record.Spec.Request
		row.Note = strings.TrimSuffix(whyNoPersistentVolume(v.record)+"; "+row.Note, "; ")
	}
	if ref := v.claim(); ref != nil {
		row.Namespace = ref.Namespace
		row.Claim = ref.Name
	}
	if v.record == nil {
		row.Nodes = []string{v.node()}
		return row
	}
	for _, c := range v.record.Spec.Copies {
		if c.State != copies.Retired {
			row.Nodes = append(row.Nodes, c.Node)
		}
	}
	return row
}

func whyNoPersistentVolume(record *copies.VolumeCopies) string {
	switch {
	case record.DeletionTimestamp != nil:
		return "it is being deleted"
	case record.Spec.Capacity == 0 && record.Spec.Source != "":
		return "it is being copied from " + record.Spec.Source
	}
	return "it has no PersistentVolume; to delete its data, run kubectl delete volumecopies " + record.Name
}

// health returns the volume's health. A local volume is treated like a sized volume, which also has a single copy.
func (v stored) health(ready map[string]bool) copies.Verdict {
	isReady := func(node string) bool { return ready[node] }
	if v.record != nil {
		return v.record.Spec.Health(isReady)
	}
	localCopy := copies.Copy{Node: v.node(), State: copies.Current}
	if move := localvolume.MoveOf(v.pv); move.Active {
		localCopy.MoveTo = move.To
	}
	return (&copies.Spec{Copies: []copies.Copy{localCopy}}).Health(isReady)
}

func describeCopies(s *copies.Spec) string {
	var parts []string
	for _, c := range s.Copies {
		part := c.Node + " is " + string(c.State)
		if c.MoveTo != "" {
			part += " and moving to " + c.MoveTo
		}
		if c.Problem != "" {
			part += " (" + c.Problem + ")"
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ", ")
}

// usage asks the given nodes how many bytes each claim uses. It skips the nodes that do not respond in time.
func (c Cluster) usage(ctx context.Context, on []string) map[nodestats.ClaimRef]*uint64 {
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(32)
	used := map[nodestats.ClaimRef]*uint64{}
	for _, node := range on {
		group.Go(func() error {
			var summary nodestats.Summary
			// A node that fails adds nothing, and does not stop the others. The first error is shown as a note below.
			err := c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(nodes, "", node, "proxy") + "/stats/summary"}, &summary)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			for claim, fs := range summary.Claims() {
				used[claim] = fs.UsedBytes
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		c.notef("The disk usage of some volumes is unknown: %v", err)
	}
	return used
}

// PrintTable writes the rows as a table.
func PrintTable(out io.Writer, rows []Row) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "NAMESPACE\tCLAIM\tCLASS\tNODES\tSIZE\tUSED\tPODS\tHEALTH\tNOTE")
	for _, r := range rows {
		used := "-"
		if r.UsedBytes != nil {
			used = fmt.Sprintf("%dMi", (*r.UsedBytes+1<<20-1)>>20)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", cmp.Or(r.Namespace, "-"), cmp.Or(r.Claim, "("+r.Volume+")"), cmp.Or(r.Class, "-"),
			strings.Join(r.Nodes, ","), resource.NewQuantity(r.Bytes, resource.BinarySI), used, cmp.Or(strings.Join(r.Pods, ","), "-"), r.Health, r.Note)
	}
	return w.Flush()
}
