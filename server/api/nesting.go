package api

import (
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

// maxNesting bounds the depth of custom objects and CRDs. Their types are recursive, and parts of decoding,
// merging and validation take time or stack in proportion to the depth.
const maxNesting = writepath.MaxNesting

func recursive(k *kinds.Kind) bool {
	return k.Custom != nil || k.GVK.Group == apiextensionsv1.GroupName
}

func errNesting() error {
	return badRequest("the body is nested more than %d levels deep; flatten it", maxNesting)
}

// checkNesting rejects JSON that is too deep for the kind. The decoder reports other mistakes.
func checkNesting(k *kinds.Kind, data []byte) error {
	if recursive(k) && writepath.TooDeep(data) {
		return errNesting()
	}
	return nil
}

// protobufDeeper reports whether messages nest more than levels deep. It treats every length-delimited field as a message.
// It is as lenient as the generated decoders, which have no limit and would overflow the stack.
func protobufDeeper(data []byte, levels int) bool {
	readVarint := func() (v uint64) {
		more := true
		for shift := 0; more && len(data) > 0; shift += 7 {
			v |= uint64(data[0]&0x7f) << shift
			more = data[0] >= 0x80
			data = data[1:]
		}
		return v
	}
	for len(data) > 0 {
		switch wireType := readVarint() & 7; wireType {
		case 0: // varint
			readVarint()
		case 1: // 64 bits
			data = data[min(8, len(data)):]
		case 5: // 32 bits
			data = data[min(4, len(data)):]
		case 2: // length-delimited
			size := readVarint()
			if size > uint64(len(data)) {
				return false
			}
			if levels == 0 || protobufDeeper(data[:size], levels-1) {
				return true
			}
			data = data[size:]
		}
	}
	return false
}
