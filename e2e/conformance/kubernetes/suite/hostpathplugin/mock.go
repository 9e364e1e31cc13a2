package main

import (
	"context"
	"encoding/json"
	"log"
	"net"
	"os"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"k8s.io/kubernetes/test/e2e/storage/drivers/csi-test/mock/service"
)

func serveMock(listener net.Listener, config service.Config) error {
	mock := withInlineVolumes{service.New(config), &sync.Map{}}
	server := grpc.NewServer(grpc.UnaryInterceptor(logCall))
	csi.RegisterIdentityServer(server, mock)
	csi.RegisterControllerServer(server, mock)
	csi.RegisterNodeServer(server, mock)
	return server.Serve(listener)
}

// withInlineVolumes adds inline volumes to the suite's mock, which panics on them. Such a volume is its target folder.
type withInlineVolumes struct {
	service.Service
	inline *sync.Map // by volume ID
}

func (s withInlineVolumes) NodePublishVolume(ctx context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if r.VolumeContext["csi.storage.k8s.io/ephemeral"] != "true" {
		return s.Service.NodePublishVolume(ctx, r)
	}
	s.inline.Store(r.VolumeId, true)
	return &csi.NodePublishVolumeResponse{}, os.MkdirAll(r.TargetPath, 0o755)
}

func (s withInlineVolumes) NodeUnpublishVolume(ctx context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	if _, ok := s.inline.Load(r.VolumeId); !ok {
		return s.Service.NodeUnpublishVolume(ctx, r)
	}
	return &csi.NodeUnpublishVolumeResponse{}, os.RemoveAll(r.TargetPath)
}

// logCall writes the line from which the tests learn of a call.
func logCall(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	response, failure := handler(ctx, request)
	call := map[string]any{"Method": info.FullMethod, "Request": request}
	if failure != nil {
		call["Error"] = failure.Error()
		call["FullError"] = status.Convert(failure).Proto()
	}
	line, err := json.Marshal(call)
	if err != nil {
		return nil, err
	}
	log.Printf("gRPCCall: %s", line)
	return response, failure
}
