package driver

import (
	"context"
	"log"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"
)

// aboutVolume is a request that names a volume.
type aboutVolume interface{ GetVolumeId() string }

// logCall logs the calls about a volume, and all failures.
func logCall(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	response, err := handler(ctx, request)
	if r, ok := request.(aboutVolume); ok {
		log.Printf("%s %s: %v", path.Base(info.FullMethod), r.GetVolumeId(), status.Convert(err))
	} else if err != nil {
		log.Printf("%s: %v", path.Base(info.FullMethod), err)
	}
	return response, err
}

// faults is the folder in which a test names the methods that misbehave.
type faults string

func (f faults) of(method string) string {
	fault, _ := os.ReadFile(filepath.Join(string(f), method)) // most methods have no file
	return strings.TrimSpace(string(fault))
}

func (f faults) inject(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	method := path.Base(info.FullMethod)
	if fault := f.of(method); fault != "" {
		log.Printf("%s has the fault %s", method, fault)
	}
	for f.of(method) == "hang" {
		select {
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		case <-time.After(50 * time.Millisecond):
		}
	}
	response, err := handler(ctx, request)
	if f.of(method) == "garbage" { // the call has had its effect, and the caller cannot know
		garbage := &emptypb.Empty{}
		garbage.ProtoReflect().SetUnknown(protoreflect.RawFields("\x0a\xff\xff\xff\xff\xffgarbage"))
		return garbage, nil
	}
	return response, err
}

// required has the fields that CSI requires in each method's request.
var required = map[string]string{
	"CreateVolume":               "name volume_capabilities",
	"DeleteVolume":               "volume_id",
	"ControllerPublishVolume":    "volume_id node_id volume_capability",
	"ControllerUnpublishVolume":  "volume_id",
	"ValidateVolumeCapabilities": "volume_id volume_capabilities",
	"ControllerExpandVolume":     "volume_id capacity_range",
	"ControllerModifyVolume":     "volume_id mutable_parameters",
	"CreateSnapshot":             "name source_volume_id",
	"DeleteSnapshot":             "snapshot_id",
	"NodeStageVolume":            "volume_id staging_target_path volume_capability",
	"NodeUnstageVolume":          "volume_id staging_target_path",
	"NodePublishVolume":          "volume_id target_path volume_capability",
	"NodeUnpublishVolume":        "volume_id target_path",
	"NodeGetVolumeStats":         "volume_id volume_path",
	"NodeExpandVolume":           "volume_id volume_path",
}

func requireFields(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	message := request.(proto.Message).ProtoReflect()
	for name := range strings.FieldsSeq(required[path.Base(info.FullMethod)]) {
		if !message.Has(message.Descriptor().Fields().ByName(protoreflect.Name(name))) {
			return nil, status.Errorf(codes.InvalidArgument, "%s is required", name)
		}
	}
	return handler(ctx, request)
}

// serialize runs the calls about one volume in turn, across all nodes.
func (s store) serialize(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	var id string
	switch r := request.(type) {
	case aboutVolume:
		id = r.GetVolumeId()
	case interface{ GetName() string }:
		id = r.GetName()
	default:
		return handler(ctx, request)
	}
	lock, err := s.lock(id)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	return handler(ctx, request)
}
