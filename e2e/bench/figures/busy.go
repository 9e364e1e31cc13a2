package figures

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// tick is the unit of times in /proc/stat: USER_HZ, which is 100 on every architecture that Go runs on.
const tick = time.Second / 100

// quietTries bounds the wait for a quiet second. The kernel cleans up after the previous benchmark for a while.
const quietTries = 20

// awaitQuiet returns the share of all cores that was in use during the first quiet second, or during the last try.
func awaitQuiet(ctx context.Context) (share float64, err error) {
	for range quietTries {
		begun := time.Now()
		before, beforeErr := BusyTime()
		time.Sleep(time.Second)
		after, afterErr := BusyTime()
		share = (after - before).Seconds() / time.Since(begun).Seconds() / float64(runtime.NumCPU())
		err = errors.Join(beforeErr, afterErr, ctx.Err())
		if err != nil || share <= maxBusy {
			break
		}
	}
	return share, err
}

// BusyTime is the time for which all processors together have worked since the machine started, for any process: the
// first line of /proc/stat, without what was idle, waited for a disk or is counted twice.
func BusyTime() (time.Duration, error) {
	data, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	first, _, _ := strings.Cut(string(data), "\n")
	fields := strings.Fields(first)
	if len(fields) < 9 || fields[0] != "cpu" {
		return 0, fmt.Errorf("unexpected format of /proc/stat: %q", first)
	}
	var total time.Duration
	for i, field := range fields[1:9] { // user nice system idle iowait irq softirq steal
		ticks, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("unexpected format of /proc/stat: %w", err)
		}
		if i != 3 && i != 4 {
			total += time.Duration(ticks) * tick
		}
	}
	return total, nil
}
