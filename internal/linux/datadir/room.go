package datadir

import "fmt"

// Room returns how many more bytes volumes may take on the disk of dir, which may be negative. headroom returns the bytes
// that must stay free on a disk of a given capacity. step is one percent of the disk. One step stays free on top of the
// headroom, so that the next log line does not get a pod evicted.
func Room(dir string, headroom func(capacity int64) int64) (room, step int64, err error) {
	free, size, err := Space(dir)
	if err != nil {
		return 0, 0, fmt.Errorf("measure %s: %w", dir, err)
	}
	capacity := int64(size)
	step = capacity / 100
	return int64(free) - headroom(capacity) - step, step, nil
}
