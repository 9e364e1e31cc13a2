package volume

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// storedOn returns the volumes and volume snapshots that have a copy on a node. An empty node means all nodes.
func (c Cluster) storedOn(ctx context.Context, node string) (all []stored, err error) {
	pvs, err := list[corev1.PersistentVolume](ctx, c.API, volumes, "", "")
	if err != nil {
		return nil, err
	}
	records, err := c.records(ctx, "")
	if err != nil {
		return nil, err
	}
	byName := map[string]*corev1.PersistentVolume{}
	for _, pv := range pvs {
		byName[pv.Name] = &pv
		if isLocal(&pv) {
			all = append(all, stored{name: pv.Name, pv: &pv})
		}
	}
	for _, record := range records {
		all = append(all, stored{name: record.Name, pv: byName[record.Name], record: &record})
	}
	if node == "" {
		return all, nil
	}
	return slices.DeleteFunc(all, func(v stored) bool { return !v.isOn(node) }), nil
}

func errNoNode(name string) error {
	return fmt.Errorf("the cluster has no node %s; see kubectl get nodes", name)
}
