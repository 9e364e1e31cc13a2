package grpc

import (
	"encoding/binary"
	"errors"
	"io"
)

const (
	contentType = "application/grpc"
	// headSize is the size of what comes before each message: a flag for compression, and the length.
	headSize = 5
	// maxMessage is the kubelet's limit for its largest answers, those of PodResources.
	maxMessage = 16 << 20
)

// frame encodes a message with its head.
func frame(message any) ([]byte, error) {
	body, err := Marshal(message)
	if err != nil {
		return nil, Errorf(Internal, "cannot encode the message: %v", err)
	}
	head := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body)))
	return append(head, body...), nil
}

// readFrame decodes the next message. It returns io.EOF if the stream ends before a message.
func readFrame(r io.Reader, limit uint32, message any) error {
	var head [headSize]byte
	if _, err := io.ReadFull(r, head[:]); errors.Is(err, io.ErrUnexpectedEOF) {
		return Errorf(Internal, "the message is cut off")
	} else if err != nil {
		return err
	}
	size := binary.BigEndian.Uint32(head[1:])
	if head[0] != 0 {
		return Errorf(Internal, "the message is compressed or is not a gRPC message")
	}
	if size > limit {
		return Errorf(ResourceExhausted, "the message has %d bytes, and the limit is %d", size, limit)
	}
	body, err := io.ReadAll(io.LimitReader(r, int64(size)))
	if err != nil {
		return err
	}
	if len(body) < int(size) {
		return Errorf(Internal, "the message is cut off")
	}
	if err := Unmarshal(body, message); err != nil {
		return Errorf(Internal, "cannot decode the message: %v", err)
	}
	return nil
}
