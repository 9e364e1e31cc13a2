// Package grpc calls and serves gRPC on net/http's HTTP/2: single requests, and streams from the server. Probes, CSI drivers
// and device plugins need no more. The gRPC library would add 5 MB to the binary, and its tables to each process.
//
// A message is a struct whose fields have their protobuf numbers as tags:
//
//	type pluginInfo struct {
//		Name     string   `proto:"2"`
//		Versions []string `proto:"4"`
//	}
//
// A struct declares only the fields that Holt uses. Unmarshal skips the others. A field is a bool, int32, int64, uint32, uint64,
// string, []byte, a struct or a pointer to one, a slice of these, or a map with string keys. An enum is an int32, and each
// case of a oneof is a pointer. A message must not contain its own type.
//
// Messages are not compressed, and have at most 16 MiB. Any goroutine may use a Client.
package grpc
