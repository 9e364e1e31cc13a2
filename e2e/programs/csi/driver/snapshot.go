package driver

import (
	"context"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func (c *controller) CreateSnapshot(_ context.Context, r *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	snapshot, err := c.snapshots.get(r.Name)
	if notFound(err) {
		snapshot, err = c.createSnapshot(r.Name, r.SourceVolumeId)
	}
	if err != nil {
		return nil, err
	}
	if snapshot.Source != r.SourceVolumeId {
		return nil, status.Errorf(codes.AlreadyExists, "the snapshot exists, of the volume %s", snapshot.Source)
	}
	return &csi.CreateSnapshotResponse{Snapshot: describeSnapshot(snapshot)}, nil
}

func (c *controller) createSnapshot(name, volumeID string) (*image, error) {
	volume, err := c.volumes.get(volumeID)
	if err != nil {
		return nil, err
	}
	snapshot := c.snapshots.named(name)
	snapshot.Source = volumeID
	snapshot.size = volume.size
	if err := snapshot.create(volume); err != nil {
		return nil, err
	}
	return c.snapshots.get(name)
}

func (c *controller) DeleteSnapshot(_ context.Context, r *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	return &csi.DeleteSnapshotResponse{}, c.snapshots.remove(r.SnapshotId)
}

func (c *controller) ListSnapshots(_ context.Context, r *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
	all, err := c.snapshots.list()
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(s *image) bool {
		return r.SnapshotId != "" && r.SnapshotId != s.id || r.SourceVolumeId != "" && r.SourceVolumeId != s.Source
	})
	response := &csi.ListSnapshotsResponse{}
	all, response.NextToken, err = page(all, r.StartingToken, int(r.MaxEntries))
	for _, snapshot := range all {
		response.Entries = append(response.Entries, &csi.ListSnapshotsResponse_Entry{Snapshot: describeSnapshot(snapshot)})
	}
	return response, err
}

func describeSnapshot(s *image) *csi.Snapshot {
	return &csi.Snapshot{SnapshotId: s.id, SourceVolumeId: s.Source, SizeBytes: s.size, CreationTime: timestamppb.New(s.modified), ReadyToUse: true}
}
