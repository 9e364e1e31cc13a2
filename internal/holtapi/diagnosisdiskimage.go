package holtapi

import (
	"fmt"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// DiskImage describes a sized or replicated volume.
type DiskImage struct {
	Health copies.Health `json:"health"`
	Bytes  int64         `json:"bytes"`
	// UsedBytes is known while a pod has the file system mounted, and its node answers.
	UsedBytes *uint64 `json:"usedBytes,omitempty"`
}

// FormatSize formats bytes for people.
func FormatSize[T int64 | uint64](bytes T) string {
	if bytes < 1<<30 {
		return fmt.Sprintf("%.0f MiB", float64(bytes)/(1<<20))
	}
	return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
}
