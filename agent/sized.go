package agent

import (
	"context"
	"encoding/json"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/eviction"
	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/agent/volume/replicated"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// sizedVolumes manages the volumes that are backed by disk images, and watches their VolumeCopies records.
type sizedVolumes struct {
	*sized.Manager
	mirror  *replicated.Manager
	records *client.Cache[copies.VolumeCopies, *copies.VolumeCopies]
	// kill kills a pod. It is set once the pod manager exists, before start is called.
	kill func(types.UID) error
}

func newSizedVolumes(cfg *Config, cluster *cluster, addresses replicated.Addresses) (s *sizedVolumes, err error) {
	onThisNode := copies.NodeField + "=" + cfg.Name
	changed := raise(cluster.wake.volumes, cluster.wake.inventory)
	records := client.NewCache[copies.VolumeCopies](cluster.api, copies.Resource, onThisNode, changed, cfg.Log)
	s = &sizedVolumes{records: records}
	s.mirror, err = replicated.Open(replicated.Config{Node: cfg.Name, Addresses: addresses, Dir: filepath.Join(cfg.RunDir, "drbd", "devices"),
		Engine:       &drbd.Engine{Handler: cfg.data(drbd.HandlerName), CallDir: filepath.Join(cfg.RunDir, "drbd", "calls")},
		CheckHandler: drbd.CheckSELinux, API: recordsAPI{cluster.api, cfg.Name}, Log: cfg.Log})
	if err != nil {
		return nil, err
	}
	thresholds, _ := cfg.Eviction.Thresholds() // validate has checked them
	headroom := func(capacity int64) int64 { return eviction.DiskHeadroom(thresholds, capacity) }
	cluster.inventory = newInventory(cluster, s)
	s.Manager, err = sized.Open(sized.Config{
		Node: cfg.Name, Dir: cfg.data(copies.DirName), MountDir: filepath.Join(cfg.RunDir, copies.DirName),
		API: recordsAPI{cluster.api, cfg.Name}, Synced: s.records.Synced(), Cached: cluster.ownNode, Event: cluster.events.Record, Log: cfg.Log,
		HasNode:  cluster.hasNode,
		Headroom: headroom,
		Trash:    cluster.inventory,
		Kill:     func(pod types.UID) error { return s.kill(pod) },
		Mirror:   s.mirror,
		NoReplicated: func() string {
			if err := drbd.Check(); err != nil {
				return err.Error()
			}
			return ""
		},
	})
	if err != nil {
		return nil, err
	}
	s.records.Observe(s.Observe)
	cluster.transfers.Headroom = headroom
	cluster.transfers.Images = s.Manager
	cluster.transfers.BorrowImage = s.Borrow
	cluster.transfers.Inventory = cluster.inventory
	cluster.inventory.Images = s.Manager
	cluster.inventory.RenameImage = s.Rename
	s.mirror.Images = s.Manager
	return s, nil
}

func (s *sizedVolumes) start(t *tasks) {
	t.start(s.records.Run)
	t.start(s.Run)
	t.start(s.mirror.Run)
}

// mirrorAddresses returns the addresses on which the copies of replicated volumes listen. The flag --wireguard sends all of
// them through the tunnel.
func mirrorAddresses(cfg *Config, self member, registered registration) replicated.Addresses {
	tunnel := registered.subnets[0].Addr()
	if cfg.WireGuard {
		return replicated.Addresses{Default: tunnel, Tunnel: tunnel}
	}
	return replicated.Addresses{Default: self.ips[0], Tunnel: tunnel}
}

// recordsAPI implements sized.API and replicated.API.
type recordsAPI struct {
	client *client.Client
	node   string
}

func (a recordsAPI) Get(ctx context.Context, name string) (*copies.VolumeCopies, error) {
	record := &copies.VolumeCopies{}
	return record, a.client.Get(ctx, copies.Resource, "", name, record)
}

func (a recordsAPI) Update(ctx context.Context, record *copies.VolumeCopies) error {
	return a.client.Update(ctx, copies.Resource, record, "")
}

func (a recordsAPI) Annotate(ctx context.Context, key, value string) error {
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]string{key: value}}})
	if err != nil {
		return err
	}
	return a.client.Patch(ctx, nodesGVR, "", a.node, "", types.MergePatchType, patch, &corev1.Node{})
}
