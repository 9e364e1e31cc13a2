package status

import (
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/consensus/disk"
)

const (
	// ticksPerSecond is the unit of /proc/stat.
	ticksPerSecond = 100
	// minCPUWindow keeps requests that arrive together from measuring only a few ticks.
	minCPUWindow = 5 * time.Second
)

// The columns of the cpu line in /proc/stat that count busy time.
const (
	userTicks    = 0
	niceTicks    = 1
	systemTicks  = 2
	irqTicks     = 5
	softIRQTicks = 6
)

// usageMeter measures the server's machine, because a server without an agent has nothing else that does. It works only when
// it is asked, so the CPU usage is the average since the previous question. The zero value is ready to use.
type usageMeter struct {
	mu          sync.Mutex
	measuredAt  time.Time // guarded by mu
	busySeconds float64   // guarded by mu
	cores       float64   // guarded by mu
}

// measure leaves a value at zero if the kernel does not report it.
func (m *usageMeter) measure(space disk.Space) holtapi.MachineUsage {
	stat, _ := os.ReadFile("/proc/stat")       // an unreadable file has no numbers
	meminfo, _ := os.ReadFile("/proc/meminfo") // likewise
	usage := holtapi.MachineUsage{Cores: float64(runtime.NumCPU()), UsedCores: m.usedCores(string(stat), time.Now()),
		DiskBytes: space.Size, UsedDiskBytes: space.Size - space.Free}
	total := numbersAfter(string(meminfo), "MemTotal:")
	available := numbersAfter(string(meminfo), "MemAvailable:")
	if len(total) > 0 && len(available) > 0 {
		usage.MemoryBytes = total[0] << 10
		usage.UsedMemoryBytes = (total[0] - available[0]) << 10
	}
	return usage
}

func (m *usageMeter) usedCores(stat string, now time.Time) float64 {
	ticks := numbersAfter(stat, "cpu ")
	m.mu.Lock()
	defer m.mu.Unlock()
	window := now.Sub(m.measuredAt)
	if len(ticks) <= softIRQTicks || window < minCPUWindow {
		return m.cores
	}
	busySeconds := float64(ticks[userTicks]+ticks[niceTicks]+ticks[systemTicks]+ticks[irqTicks]+ticks[softIRQTicks]) / ticksPerSecond
	if !m.measuredAt.IsZero() {
		m.cores = (busySeconds - m.busySeconds) / window.Seconds()
	}
	m.measuredAt = now
	m.busySeconds = busySeconds
	return m.cores
}

// numbersAfter returns the numbers on the first line that has the prefix.
func numbersAfter(text, prefix string) (numbers []int64) {
	for line := range strings.Lines(text) {
		rest, found := strings.CutPrefix(line, prefix)
		if !found {
			continue
		}
		for field := range strings.FieldsSeq(rest) {
			if n, err := strconv.ParseInt(field, 10, 64); err == nil {
				numbers = append(numbers, n)
			}
		}
		break
	}
	return numbers
}
