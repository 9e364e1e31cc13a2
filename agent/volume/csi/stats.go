package csi

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// Usage asks the driver how full a published volume is. name is that of Volume.Name. It returns nil without an error
// if the volume is not published, or if the driver does not support volume statistics.
func (n *Node) Usage(ctx context.Context, pod types.UID, name string) (*nodestats.FS, error) {
	r, err := readRecord(n.publishDir(pod, name))
	if err != nil {
		return nil, err
	}
	if r == nil {
		return nil, nil
	}
	d, err := n.driver(ctx, r.Driver)
	if err != nil {
		return nil, err
	}
	can, err := d.capabilities(ctx)
	if err != nil {
		return nil, err
	}
	if !can[canMeasure] {
		return nil, nil
	}
	var answer statsAnswer
	request := statsRequest{r.Handle, n.cfg.Paths.ForPods(r.Target), n.cfg.Paths.ForPods(r.Staging)}
	if err := d.call(ctx, "NodeGetVolumeStats", request, &answer); err != nil {
		return nil, err
	}
	fs := &nodestats.FS{Time: metav1.Now()}
	for _, u := range answer.Usage {
		available := uint64(max(u.Available, 0))
		total := uint64(max(u.Total, 0))
		used := uint64(max(u.Used, 0))
		switch u.Unit {
		case unitBytes:
			fs.AvailableBytes = &available
			fs.CapacityBytes = &total
			fs.UsedBytes = &used
		case unitInodes:
			fs.InodesFree = &available
			fs.Inodes = &total
			fs.InodesUsed = &used
		}
	}
	return fs, nil
}
