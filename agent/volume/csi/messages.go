package csi

import "github.com/holt-project/holt/agent/grpc"

// The messages of the service csi.v1.Node, from csi.proto of github.com/container-storage-interface/spec.
type (
	infoAnswer struct {
		NodeID     string `proto:"1"`
		MaxVolumes int64  `proto:"2"`
		Topology   struct {
			Segments map[string]string `proto:"1"`
		} `proto:"3"`
	}
	capabilitiesAnswer struct {
		Capabilities []struct {
			RPC struct {
				Type capability `proto:"1"`
			} `proto:"1"`
		} `proto:"1"`
	}
	stageRequest struct {
		VolumeID       string            `proto:"1"`
		PublishContext map[string]string `proto:"2"`
		StagingPath    string            `proto:"3"`
		Capability     volumeCapability  `proto:"4"`
		Secrets        map[string]string `proto:"5"`
		VolumeContext  map[string]string `proto:"6"`
	}
	publishRequest struct {
		VolumeID       string            `proto:"1"`
		PublishContext map[string]string `proto:"2"`
		StagingPath    string            `proto:"3"`
		TargetPath     string            `proto:"4"`
		Capability     volumeCapability  `proto:"5"`
		ReadOnly       bool              `proto:"6"`
		Secrets        map[string]string `proto:"7"`
		VolumeContext  map[string]string `proto:"8"`
	}
	// undoRequest is the request of both NodeUnstageVolume and NodeUnpublishVolume.
	undoRequest struct {
		VolumeID string `proto:"1"`
		Path     string `proto:"2"`
	}
	expandRequest struct {
		VolumeID    string            `proto:"1"`
		Path        string            `proto:"2"`
		Range       capacityRange     `proto:"3"`
		StagingPath string            `proto:"4"`
		Capability  volumeCapability  `proto:"5"`
		Secrets     map[string]string `proto:"6"`
	}
	capacityRange struct {
		RequiredBytes int64 `proto:"1"`
	}
	statsRequest struct {
		VolumeID    string `proto:"1"`
		Path        string `proto:"2"`
		StagingPath string `proto:"3"`
	}
	statsAnswer struct {
		Usage []struct {
			Available int64 `proto:"1"`
			Total     int64 `proto:"2"`
			Used      int64 `proto:"3"`
			Unit      int32 `proto:"4"`
		} `proto:"1"`
	}
	volumeCapability struct {
		Block      *grpc.Empty  `proto:"1"`
		Mount      *mountVolume `proto:"2"`
		AccessMode struct {
			Mode accessMode `proto:"1"`
		} `proto:"3"`
	}
	mountVolume struct {
		FSType string   `proto:"1"`
		Flags  []string `proto:"2"`
		Group  string   `proto:"3"`
	}
)

// capability is something that a driver's node service can do.
type capability int32

const (
	canStage       capability = 1
	canMeasure     capability = 2
	canExpand      capability = 3
	canLimitWriter capability = 5 // SINGLE_NODE_MULTI_WRITER
	canMountGroup  capability = 6
)

type accessMode int32

const (
	singleNodeWriter       accessMode = 1
	multiNodeReaderOnly    accessMode = 3
	multiNodeMultiWriter   accessMode = 5
	singleNodeSingleWriter accessMode = 6
	singleNodeMultiWriter  accessMode = 7
)

// The units of statsAnswer.
const (
	unitBytes  = 1
	unitInodes = 2
)
