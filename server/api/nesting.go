package api

import (
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

// maxNesting bounds the depth of custom objects and definitions. Their types are recursive, and parts of decoding,
// merging and validation take time or stack in proportion to the depth.
const maxNesting = writepath.MaxNesting

func recursive(k *kinds.Kind) bool {
	return k.Custom != nil || k.GVK.Group == apiextensionsv1.GroupName
}

func errNesting() error {
	return badRequest("the body is nested more than %d levels deep: flatten it", maxNesting)
}

// checkNesting refuses JSON that is too deep for the kind. The decoder reports other mistakes.
func checkNesting(k *kinds.Kind, data []byte) error {
	if recursive(k) && writepath.TooDeep(data) {
		return errNesting()
	}
	return nil
}

// protobufDeeper reports whether messages nest more than levels deep. It takes every field with a length for a message.
// It is as lenient as the generated decoders, which have no limit and would overflow the stack.
func protobufDeeper(data []byte, levels int) bool {
	varint := func() (v uint64) {
		for shift, more := 0, true; more && len(data) > 0; shift += 7 {
			v |= uint64(data[0]&0x7f) << shift
			more = data[0] >= 0x80
			data = data[1:]
		}
		return v
	}
	for len(data) > 0 {
		switch wireType := varint() & 7; wireType {
		case 0:
			varint()
		case 1:
			data = data[min(8, len(data)):]
		case 5:
			data = data[min(4, len(data)):]
		case 2:
			size := varint()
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
