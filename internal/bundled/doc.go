// Package bundled unpacks the programs that a release of Holt carries, which are kubectl and restic.
//
// Linking them would slow the start of every command and use memory on every node. Instead, make dist embeds each one as
// NAME.HASH.zst, and its first use unpacks it into the directory NAME.HASH of a cache. Until then, its bytes are never read.
//
// Any number of goroutines and processes may unpack at once, and an unpacked program is always complete, even after a crash.
package bundled
