package driver

import (
	"context"
	"errors"
	"flag"
	"os"
	"path/filepath"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	"github.com/holt-project/holt/e2e/programs/csi/socket"
)

const (
	driverName = "test.csi.holt.dev"
	zoneKey    = "csi.example.com/zone" // a node may not set labels below holt.dev
)

// Run reads the command line, and serves the driver until ctx ends.
func Run(ctx context.Context) error {
	endpoint := flag.String("endpoint", "/csi/csi.sock", "the driver's socket")
	folder := flag.String("folder", "/data", "the folder of the volumes, which all nodes share")
	nodeID := flag.String("node", "", "the node's name")
	remoteNode := flag.String("remote-node", "", "the name of a node that is alone in a second zone")
	limit := flag.Int64("attach-limit", 0, "the most volumes that a node can attach; 0 is no limit")
	capacity := flag.Int64("capacity", 1<<40, "the bytes that all volumes together may have")
	flag.Parse()
	if *nodeID == "" {
		return errors.New("--node is required")
	}
	s, err := openStore(*folder)
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.nodeFile(*nodeID), nil, 0o644); err != nil {
		return err
	}
	zone := "near"
	if *nodeID == *remoteNode {
		zone = "far"
	}
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(logCall, faults(filepath.Join(*folder, "faults")).inject, requireFields, s.serialize))
	csi.RegisterIdentityServer(server, identity{})
	csi.RegisterControllerServer(server, &controller{store: s, limit: *limit, capacity: *capacity})
	csi.RegisterNodeServer(server, &node{store: s, id: *nodeID, zone: zone, limit: *limit})
	return socket.Serve(ctx, server, *endpoint)
}

type identity struct {
	csi.UnimplementedIdentityServer
}

func (identity) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: driverName, VendorVersion: "1"}, nil
}

func (identity) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

func (identity) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	service := func(kind csi.PluginCapability_Service_Type) *csi.PluginCapability {
		return &csi.PluginCapability{Type: &csi.PluginCapability_Service_{Service: &csi.PluginCapability_Service{Type: kind}}}
	}
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{
		service(csi.PluginCapability_Service_CONTROLLER_SERVICE),
		service(csi.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS),
		{Type: &csi.PluginCapability_VolumeExpansion_{
			VolumeExpansion: &csi.PluginCapability_VolumeExpansion{Type: csi.PluginCapability_VolumeExpansion_ONLINE},
		}},
	}}, nil
}
