package csitest

import (
	"context"

	"github.com/holt-project/holt/agent/grpc"
)

// Call is a request for a volume. Method is Stage, Publish, Expand, Unpublish or Unstage.
type Call struct {
	Method, Volume, Staging, Target string
	Capability                      Capability
	ReadOnly                        bool
	Size                            int64
	Attachment, Secrets, Context    map[string]string
}

// Capability is a VolumeCapability.
type Capability struct {
	Block *grpc.Empty `proto:"1"`
	Mount Mount       `proto:"2"`
	Mode  Number      `proto:"3"`
}

// Mount is the MountVolume of a Capability.
type Mount struct {
	FSType string   `proto:"1"`
	Flags  []string `proto:"2"`
	Group  string   `proto:"3"`
}

// Number is a message with one number.
type Number struct {
	N int64 `proto:"1"`
}

type (
	stageRequest struct {
		Volume     string            `proto:"1"`
		Attachment map[string]string `proto:"2"`
		Staging    string            `proto:"3"`
		Capability Capability        `proto:"4"`
		Secrets    map[string]string `proto:"5"`
		Context    map[string]string `proto:"6"`
	}
	publishRequest struct {
		Volume     string            `proto:"1"`
		Attachment map[string]string `proto:"2"`
		Staging    string            `proto:"3"`
		Target     string            `proto:"4"`
		Capability Capability        `proto:"5"`
		ReadOnly   bool              `proto:"6"`
		Secrets    map[string]string `proto:"7"`
		Context    map[string]string `proto:"8"`
	}
	pathRequest struct {
		Volume string `proto:"1"`
		Path   string `proto:"2"`
	}
	expandRequest struct {
		Volume  string            `proto:"1"`
		Target  string            `proto:"2"`
		Size    Number            `proto:"3"`
		Staging string            `proto:"4"`
		Secrets map[string]string `proto:"6"`
	}
	info struct {
		ID       string   `proto:"1"`
		Limit    int64    `proto:"2"`
		Topology topology `proto:"3"`
	}
	topology struct {
		Segments map[string]string `proto:"1"`
	}
	list[T any] struct {
		Items []T `proto:"1"`
	}
	usage struct {
		Available int64 `proto:"1"`
		Total     int64 `proto:"2"`
		Used      int64 `proto:"3"`
		Unit      int32 `proto:"4"`
	}
)

func (d *Driver) methods() grpc.Methods {
	const node = "/csi.v1.Node/Node"
	return grpc.Methods{
		node + "GetInfo": grpc.Unary(func(context.Context, *grpc.Empty) (info, error) {
			d.mu.Lock()
			defer d.mu.Unlock()
			return info{"id-1", d.limit, topology{map[string]string{Name + "/rack": "r1"}}}, nil
		}),
		node + "GetCapabilities": grpc.Unary(func(context.Context, *grpc.Empty) (out list[list[Number]], _ error) {
			for _, c := range d.Capabilities {
				out.Items = append(out.Items, list[Number]{[]Number{{int64(c)}}})
			}
			return out, nil
		}),
		node + "GetVolumeStats": grpc.Unary(func(context.Context, *pathRequest) (list[usage], error) {
			return list[usage]{[]usage{{70, 100, 30, 1}, {9, 10, 1, 2}}}, nil
		}),
		node + "StageVolume": handle(d, func(r *stageRequest) Call {
			return Call{Method: "Stage", Volume: r.Volume, Staging: r.Staging, Capability: r.Capability,
				Attachment: r.Attachment, Secrets: r.Secrets, Context: r.Context}
		}),
		node + "PublishVolume": handle(d, func(r *publishRequest) Call {
			return Call{Method: "Publish", Volume: r.Volume, Staging: r.Staging, Target: r.Target, Capability: r.Capability, ReadOnly: r.ReadOnly,
				Attachment: r.Attachment, Secrets: r.Secrets, Context: r.Context}
		}),
		node + "ExpandVolume": handle(d, func(r *expandRequest) Call {
			return Call{Method: "Expand", Volume: r.Volume, Staging: r.Staging, Target: r.Target, Size: r.Size.N, Secrets: r.Secrets}
		}),
		node + "UnpublishVolume": handle(d, func(r *pathRequest) Call { return Call{Method: "Unpublish", Volume: r.Volume, Target: r.Path} }),
		node + "UnstageVolume":   handle(d, func(r *pathRequest) Call { return Call{Method: "Unstage", Volume: r.Volume, Staging: r.Path} }),
	}
}

func handle[Request any](d *Driver, call func(*Request) Call) grpc.Handler {
	return grpc.Unary(func(ctx context.Context, r *Request) (grpc.Empty, error) { return d.serve(ctx, call(r)) })
}
