package driver

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strconv"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	defaultSize = 1 << 30
	// tierParameter is the only parameter that a VolumeAttributesClass may set. The driver only records it.
	tierParameter = "tier"
)

type controller struct {
	csi.UnimplementedControllerServer
	store
	limit, capacity int64
	attaching       sync.Mutex // guards the count of each node's volumes
}

func (c *controller) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	response := &csi.ControllerGetCapabilitiesResponse{}
	for _, kind := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME, csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME,
		csi.ControllerServiceCapability_RPC_LIST_VOLUMES, csi.ControllerServiceCapability_RPC_GET_CAPACITY,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT, csi.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
		csi.ControllerServiceCapability_RPC_CLONE_VOLUME, csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		csi.ControllerServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER, csi.ControllerServiceCapability_RPC_MODIFY_VOLUME,
	} {
		response.Capabilities = append(response.Capabilities, &csi.ControllerServiceCapability{
			Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: kind}},
		})
	}
	return response, nil
}

func (c *controller) CreateVolume(_ context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	if err := checkAccess(r.VolumeCapabilities...); err != nil {
		return nil, err
	}
	if err := checkMutable(r.MutableParameters); err != nil {
		return nil, err
	}
	size := cmp.Or(r.CapacityRange.GetRequiredBytes(), r.CapacityRange.GetLimitBytes(), defaultSize)
	volume, err := c.volumes.get(r.Name)
	if notFound(err) {
		volume, err = c.createVolume(r, size)
	}
	if err != nil {
		return nil, err
	}
	if volume.size != size {
		return nil, status.Errorf(codes.AlreadyExists, "the volume exists with %d bytes", volume.size)
	}
	response := &csi.CreateVolumeResponse{Volume: describeVolume(volume)}
	response.Volume.ContentSource = r.VolumeContentSource
	return response, nil
}

func (c *controller) createVolume(r *csi.CreateVolumeRequest, size int64) (*image, error) {
	var source *image
	var err error
	if snapshot := r.VolumeContentSource.GetSnapshot(); snapshot != nil {
		source, err = c.snapshots.get(snapshot.SnapshotId)
	} else if original := r.VolumeContentSource.GetVolume(); original != nil {
		source, err = c.volumes.get(original.VolumeId)
	}
	if err != nil {
		return nil, err
	}
	if source != nil && source.size > size {
		return nil, status.Errorf(codes.OutOfRange, "the source has %d bytes", source.size)
	}
	if err := c.checkRoom(size); err != nil {
		return nil, err
	}
	volume := c.volumes.named(r.Name)
	volume.size = size
	volume.Parameters = r.MutableParameters
	volume.Grow = source != nil && source.size < size
	for _, zone := range r.AccessibilityRequirements.GetRequisite() {
		volume.Zones = append(volume.Zones, zone.Segments[zoneKey])
	}
	return volume, volume.create(source)
}

func (c *controller) DeleteVolume(_ context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	return &csi.DeleteVolumeResponse{}, c.volumes.remove(r.VolumeId)
}

func (c *controller) ControllerPublishVolume(_ context.Context, r *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	volume, err := c.volumes.get(r.VolumeId)
	if err != nil {
		return nil, err
	}
	if err := checkAccess(r.VolumeCapability); err != nil {
		return nil, err
	}
	if _, err := os.Stat(c.nodeFile(r.NodeId)); err != nil {
		return nil, status.Errorf(codes.NotFound, "the driver has not run on node %q", r.NodeId)
	}
	if volume.Node != "" && volume.Node != r.NodeId {
		return nil, status.Errorf(codes.FailedPrecondition, "the volume is attached to %s", volume.Node)
	}
	c.attaching.Lock()
	defer c.attaching.Unlock()
	if c.limit > 0 && volume.Node == "" {
		all, err := c.volumes.list()
		if err != nil {
			return nil, err
		}
		if attached := slices.DeleteFunc(all, func(v *image) bool { return v.Node != r.NodeId }); int64(len(attached)) >= c.limit {
			return nil, status.Errorf(codes.ResourceExhausted, "%s has %d volumes already", r.NodeId, len(attached))
		}
	}
	volume.Node = r.NodeId
	return &csi.ControllerPublishVolumeResponse{PublishContext: map[string]string{attachedKey: r.NodeId}}, volume.save()
}

func (c *controller) ControllerUnpublishVolume(_ context.Context, r *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	volume, err := c.volumes.get(r.VolumeId)
	if err != nil || r.NodeId != "" && r.NodeId != volume.Node {
		return &csi.ControllerUnpublishVolumeResponse{}, ignoreNotFound(err)
	}
	volume.Node = ""
	volume.Targets = nil // after a forced detach, the old node's targets mean nothing
	return &csi.ControllerUnpublishVolumeResponse{}, volume.save()
}

func (c *controller) ValidateVolumeCapabilities(_ context.Context, r *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if _, err := c.volumes.get(r.VolumeId); err != nil {
		return nil, err
	}
	if err := checkAccess(r.VolumeCapabilities...); err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: err.Error()}, nil
	}
	return &csi.ValidateVolumeCapabilitiesResponse{
		Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{VolumeCapabilities: r.VolumeCapabilities},
	}, nil
}

func (c *controller) ListVolumes(_ context.Context, r *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	all, err := c.volumes.list()
	if err != nil {
		return nil, err
	}
	response := &csi.ListVolumesResponse{}
	all, response.NextToken, err = page(all, r.StartingToken, int(r.MaxEntries))
	for _, volume := range all {
		response.Entries = append(response.Entries, &csi.ListVolumesResponse_Entry{Volume: describeVolume(volume)})
	}
	return response, err
}

func (c *controller) GetCapacity(context.Context, *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	free, err := c.free()
	return &csi.GetCapacityResponse{AvailableCapacity: free}, err
}

func (c *controller) ControllerExpandVolume(_ context.Context, r *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	volume, err := c.volumes.get(r.VolumeId)
	if err != nil {
		return nil, err
	}
	size := max(volume.size, r.CapacityRange.RequiredBytes)
	if err := c.checkRoom(size - volume.size); err != nil {
		return nil, err
	}
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: size, NodeExpansionRequired: true}, os.Truncate(volume.file(), size)
}

func (c *controller) ControllerModifyVolume(_ context.Context, r *csi.ControllerModifyVolumeRequest) (*csi.ControllerModifyVolumeResponse, error) {
	volume, err := c.volumes.get(r.VolumeId)
	if err != nil {
		return nil, err
	}
	if err := checkMutable(r.MutableParameters); err != nil {
		return nil, err
	}
	volume.Parameters = r.MutableParameters
	return &csi.ControllerModifyVolumeResponse{}, volume.save()
}

func (c *controller) free() (int64, error) {
	all, err := c.volumes.list()
	free := c.capacity
	for _, volume := range all {
		free -= volume.size
	}
	return max(free, 0), err
}

func (c *controller) checkRoom(size int64) error {
	free, err := c.free()
	if err == nil && size > free {
		return status.Errorf(codes.OutOfRange, "only %d bytes are free", free)
	}
	return err
}

func checkAccess(capabilities ...*csi.VolumeCapability) error {
	for _, capability := range capabilities {
		switch mode := capability.GetAccessMode().GetMode(); mode {
		case csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER, csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY,
			csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER, csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER:
		default:
			return status.Errorf(codes.InvalidArgument, "the access mode %s is not supported", mode)
		}
	}
	return nil
}

func checkMutable(parameters map[string]string) error {
	for name := range parameters {
		if name != tierParameter {
			return status.Errorf(codes.InvalidArgument, "the parameter %q is unknown; only %s can be modified", name, tierParameter)
		}
	}
	return nil
}

func describeVolume(volume *image) *csi.Volume {
	description := &csi.Volume{VolumeId: volume.id, CapacityBytes: volume.size}
	for _, zone := range volume.Zones {
		description.AccessibleTopology = append(description.AccessibleTopology, topology(zone))
	}
	return description
}

func topology(zone string) *csi.Topology {
	return &csi.Topology{Segments: map[string]string{zoneKey: zone}}
}

// page returns a part of a list, and the token of the next part. A token is an index.
func page(all []*image, token string, limit int) ([]*image, string, error) {
	start, err := strconv.Atoi(cmp.Or(token, "0"))
	if err != nil || start < 0 || start > len(all) {
		return nil, "", status.Errorf(codes.Aborted, "the token %q is not valid", token)
	}
	if end := start + limit; limit > 0 && end < len(all) {
		return all[start:end], strconv.Itoa(end), nil
	}
	return all[start:], "", nil
}
