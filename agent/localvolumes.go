package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/eviction"
	"github.com/holt-project/holt/agent/stats"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/overflow"
)

// localVolumes implements eviction.VolumeRecords and eviction.VolumeFiles.
type localVolumes struct {
	cfg     *Config
	cluster *cluster
}

func (l localVolumes) dir() string { return l.cluster.transfers.Dir }

func (l localVolumes) AwaitRecords(ctx context.Context) bool {
	return client.AwaitAll(ctx, l.cluster.volumes.Synced(), l.cluster.own.Synced())
}

func (l localVolumes) List() []*corev1.PersistentVolume { return l.cluster.volumes.List() }

func (l localVolumes) Node() *corev1.Node { return l.cluster.ownNode() }

func (l localVolumes) Disk() (eviction.Disk, error) {
	var disk unix.Statfs_t
	err := unix.Statfs(l.dir(), &disk)
	if errors.Is(err, fs.ErrNotExist) { // the directory is created with the first volume
		err = unix.Statfs(l.cfg.DataDir, &disk)
	}
	block := int64(disk.Bsize)
	return eviction.Disk{
		Free:     overflow.Amount{Bytes: int64(disk.Bavail) * block, Inodes: int64(disk.Ffree)},
		Capacity: overflow.Amount{Bytes: int64(disk.Blocks) * block, Inodes: int64(disk.Files)},
	}, err
}

func (l localVolumes) ShareDiskWith(signal eviction.Signal) bool {
	return onSameDisk(l.dir(), dirOfSignal(l.cfg, signal))
}

// onSameDisk is false if either path cannot be examined.
func onSameDisk(a, b string) bool {
	var statA, statB unix.Stat_t
	return unix.Stat(a, &statA) == nil && unix.Stat(b, &statB) == nil && statA.Dev == statB.Dev
}

func (l localVolumes) Directories() (names []string, err error) {
	entries, err := os.ReadDir(l.dir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (l localVolumes) Measure(ctx context.Context, name string) (overflow.Amount, error) {
	dir := filepath.Join(l.dir(), name)
	if !onSameDisk(dir, l.dir()) {
		return overflow.Amount{}, errors.New("it is not on the disk of the other volumes")
	}
	bytes, inodes, err := stats.TreeUsage(ctx, dir)
	return overflow.Amount{Bytes: bytes, Inodes: inodes}, err
}

func (l localVolumes) holdInodes(count int) error {
	dir := l.cfg.data("spare-inodes")
	if err := os.RemoveAll(dir); err != nil || count == 0 {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	for i := range count {
		if err := os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), nil, 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (l localVolumes) Publish(ctx context.Context, stops overflow.Stops) error {
	var value any // nil removes the annotation
	if len(stops) > 0 {
		value = stops.Encode()
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]any{overflow.StopsAnnotation: value}}})
	if err != nil {
		return err
	}
	return l.cluster.api.Patch(ctx, nodesGVR, "", l.cluster.node, "", types.MergePatchType, patch, &corev1.Node{})
}

func (l localVolumes) warnOfClaim(claim corev1.ObjectReference, reason, message string) {
	claim.APIVersion = "v1"
	claim.Kind = "PersistentVolumeClaim"
	l.cluster.events.Record(claim, corev1.EventTypeWarning, reason, message)
}
