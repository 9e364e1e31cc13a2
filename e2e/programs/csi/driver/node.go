package driver

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// inlineSize is the size of every inline volume.
	inlineSize = 64 << 20
	// attachedKey is in the publish context, with the node's name. The node must pass the context on.
	attachedKey = "attachedTo"
)

type node struct {
	csi.UnimplementedNodeServer
	store
	id, zone string
	limit    int64
	devices  sync.Map // the open loop devices of the staged block volumes, by volume
}

func (n *node) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: n.id, MaxVolumesPerNode: n.limit, AccessibleTopology: topology(n.zone)}, nil
}

func (n *node) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	response := &csi.NodeGetCapabilitiesResponse{}
	for _, kind := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME, csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		csi.NodeServiceCapability_RPC_EXPAND_VOLUME, csi.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
	} {
		response.Capabilities = append(response.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: kind}},
		})
	}
	return response, nil
}

func (n *node) NodeStageVolume(_ context.Context, r *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	volume, err := n.volumes.get(r.VolumeId)
	if err != nil {
		return nil, err
	}
	if volume.Node != n.id || r.PublishContext[attachedKey] != n.id {
		return nil, status.Errorf(codes.FailedPrecondition, "the volume is attached to %q, and the publish context is %v", volume.Node, r.PublishContext)
	}
	if _, ok := n.stagedAt(r.VolumeId, r.StagingTargetPath); !ok {
		if err := n.stage(volume, r.StagingTargetPath, r.VolumeCapability.GetMount()); err != nil {
			return nil, err
		}
	}
	if volume.Grow && r.VolumeCapability.GetMount() != nil {
		if err := grow(r.StagingTargetPath); err != nil {
			return nil, err
		}
		volume.Grow = false
	}
	return &csi.NodeStageVolumeResponse{}, volume.save()
}

// stage mounts the volume at path. Without a way to mount, it only opens a loop device.
func (n *node) stage(volume *image, path string, how *csi.VolumeCapability_MountVolume) error {
	f, err := openUnused(volume.file())
	if err != nil {
		return err
	}
	defer f.Close()
	if how != nil {
		return mountImage(f, path, how)
	}
	device, err := attachLoop(f)
	if err == nil {
		n.devices.Store(volume.id, device)
	}
	return err
}

// stagedAt returns the device or the folder of a staged volume.
func (n *node) stagedAt(id, stagingPath string) (string, bool) {
	if device, ok := n.devices.Load(id); ok {
		return device.(*os.File).Name(), true
	}
	return stagingPath, mounted(stagingPath)
}

func (n *node) NodeUnstageVolume(_ context.Context, r *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	volume, err := n.volumes.get(r.VolumeId)
	if err != nil {
		return nil, err
	}
	if _, ok := n.stagedAt(r.VolumeId, r.StagingTargetPath); ok && len(volume.Targets) > 0 {
		return nil, status.Errorf(codes.FailedPrecondition, "the volume is still published at %v", volume.Targets)
	}
	if device, ok := n.devices.LoadAndDelete(r.VolumeId); ok {
		return &csi.NodeUnstageVolumeResponse{}, device.(*os.File).Close()
	}
	return &csi.NodeUnstageVolumeResponse{}, unmount(r.StagingTargetPath)
}

func (n *node) NodePublishVolume(_ context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if mounted(r.TargetPath) {
		return &csi.NodePublishVolumeResponse{}, nil
	}
	if r.VolumeContext["csi.storage.k8s.io/ephemeral"] == "true" {
		return &csi.NodePublishVolumeResponse{}, n.publishInline(r)
	}
	volume, err := n.volumes.get(r.VolumeId)
	if err != nil {
		return nil, err
	}
	source, ok := n.stagedAt(r.VolumeId, r.StagingTargetPath)
	if !ok {
		return nil, status.Errorf(codes.FailedPrecondition, "the volume is not staged at %q", r.StagingTargetPath)
	}
	others := slices.DeleteFunc(volume.Targets, func(path string) bool { return path == r.TargetPath })
	if len(others) > 0 && r.VolumeCapability.GetAccessMode().GetMode() == csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER {
		return nil, status.Errorf(codes.FailedPrecondition, "the volume has a single writer, at %v", others)
	}
	volume.Targets = append(others, r.TargetPath)
	if err := volume.save(); err != nil {
		return nil, err
	}
	return &csi.NodePublishVolumeResponse{}, bind(source, r.TargetPath, r.Readonly)
}

// publishInline mounts an image that has no name afterwards, so the unmount deletes the volume.
func (n *node) publishInline(r *csi.NodePublishVolumeRequest) error {
	f, err := os.CreateTemp(n.folder, "inline")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if err := errors.Join(f.Truncate(inlineSize), os.MkdirAll(r.TargetPath, 0o750)); err != nil {
		return err
	}
	how := &csi.VolumeCapability_MountVolume{FsType: r.VolumeCapability.GetMount().GetFsType()}
	if r.Readonly {
		how.MountFlags = []string{"ro"}
	}
	return mountImage(f, r.TargetPath, how)
}

func (n *node) NodeUnpublishVolume(_ context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	if err := unmount(r.TargetPath); err != nil {
		return nil, err
	}
	if err := ignoreNotFound(os.Remove(r.TargetPath)); err != nil {
		return nil, err
	}
	volume, err := n.volumes.get(r.VolumeId)
	if err != nil {
		return &csi.NodeUnpublishVolumeResponse{}, ignoreNotFound(err) // an inline volume has no record
	}
	volume.Targets = slices.DeleteFunc(volume.Targets, func(path string) bool { return path == r.TargetPath })
	return &csi.NodeUnpublishVolumeResponse{}, volume.save()
}

func (n *node) NodeGetVolumeStats(_ context.Context, r *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	if !mounted(r.VolumePath) {
		return nil, status.Errorf(codes.NotFound, "no volume is at %s", r.VolumePath)
	}
	if _, isBlock := n.devices.Load(r.VolumeId); isBlock {
		volume, err := n.volumes.get(r.VolumeId)
		if err != nil {
			return nil, err
		}
		return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{{Unit: csi.VolumeUsage_BYTES, Total: volume.size}}}, nil
	}
	var s unix.Statfs_t
	err := unix.Statfs(r.VolumePath, &s)
	return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{
		{Unit: csi.VolumeUsage_BYTES, Total: int64(s.Blocks) * s.Bsize, Available: int64(s.Bavail) * s.Bsize, Used: int64(s.Blocks-s.Bfree) * s.Bsize},
		{Unit: csi.VolumeUsage_INODES, Total: int64(s.Files), Available: int64(s.Ffree), Used: int64(s.Files - s.Ffree)},
	}}, err
}

func (n *node) NodeExpandVolume(_ context.Context, r *csi.NodeExpandVolumeRequest) (*csi.NodeExpandVolumeResponse, error) {
	volume, err := n.volumes.get(r.VolumeId)
	if err != nil {
		return nil, err
	}
	if r.CapacityRange.GetRequiredBytes() > volume.size {
		return nil, status.Errorf(codes.OutOfRange, "the controller has expanded the volume only to %d bytes", volume.size)
	}
	path, ok := n.stagedAt(r.VolumeId, r.StagingTargetPath) // the target may be read-only
	if !ok {
		path = r.VolumePath
		if !mounted(path) {
			return nil, status.Errorf(codes.NotFound, "no volume is at %s", path)
		}
	}
	return &csi.NodeExpandVolumeResponse{CapacityBytes: volume.size}, grow(path)
}
