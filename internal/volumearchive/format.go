package volumearchive

import (
	"bytes"
	"fmt"
	"hash"
)

const (
	blockSize  = 512
	bufferSize = 256 << 10
	// The comments of the first header.
	formatPrefix = "holt volume "
	dirFormat    = formatPrefix + "1 Filesystem"
	imageFormat  = formatPrefix + "1 Block"
	hashPrefix   = formatPrefix + "sha256:"
	// maxExtents keeps a sparse file's map below the 1 MiB that archive/tar reads.
	maxExtents = 20000
	// maxGrowth is how many times larger than its data a file may become, when it has too many holes to list them all.
	maxGrowth = 100
)

func hashBlock(sum hash.Hash) []byte {
	block := make([]byte, blockSize)
	copy(block, fmt.Sprintf("%s%x\n", hashPrefix, sum.Sum(nil)))
	return block
}

func padding(size int64) int64 { return -size & (blockSize - 1) }

func isZero(b []byte) bool { return len(b) == 0 || b[0] == 0 && bytes.Equal(b[1:], b[:len(b)-1]) }
