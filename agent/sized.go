package agent

import (
	"context"
	"encoding/json"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/eviction"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/copies"
)

// sizedVolumes are the volumes that are disk images, with the watch of their records.
type sizedVolumes struct {
	*sized.Manager
	records *client.Cache[copies.VolumeCopies, *copies.VolumeCopies]
	// kill is set with the pod manager, before start.
	kill func(types.UID) error
}

func newSizedVolumes(cfg *Config, cluster *cluster) (s *sizedVolumes, err error) {
	s = &sizedVolumes{records: client.NewCache[copies.VolumeCopies](cluster.api, copies.Resource, copies.NodeField+"="+cfg.Name, func() {}, cfg.Log)}
	s.records.Optional = true
	thresholds, _ := cfg.Eviction.Thresholds() // validate has checked them
	s.Manager, err = sized.Open(sized.Config{
		Node: cfg.Name, Dir: cfg.data(copies.Folder), MountDir: filepath.Join(cfg.RunDir, copies.Folder),
		API: recordsAPI{cluster.api, cfg.Name}, Synced: s.records.Synced(), Cached: cluster.ownNode, Event: cluster.events.Record, Log: cfg.Log,
		Headroom: func(capacity int64) int64 { return eviction.DiskHeadroom(thresholds, capacity) },
		Kill:     func(pod types.UID) error { return s.kill(pod) },
	})
	if err != nil {
		return nil, err
	}
	s.records.Observe(s.Observe)
	cluster.transfers.Images = s.Manager
	return s, nil
}

func (s *sizedVolumes) start(t *tasks) {
	t.start(s.records.Run)
	t.start(s.Run)
}

// recordsAPI implements sized.API.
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
