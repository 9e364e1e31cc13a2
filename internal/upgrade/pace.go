//go:build linux

package upgrade

import (
	"io"
	"time"

	"golang.org/x/sys/unix"
)

// paceInterval is how long a pacedReader reads before it pauses.
const paceInterval = 100 * time.Millisecond

// pacedReader leaves half a CPU to the pods while a binary is received or hashed. Holt's systemd unit has a higher CPU
// weight than the pods, so on a machine with one slow CPU it could otherwise starve them until their probes fail.
type pacedReader struct {
	reader io.Reader
	// cpuTime returns the processor time that this process has used so far.
	cpuTime func() time.Duration

	resumed     time.Time
	cpuAtResume time.Duration
}

func paced(r io.Reader) io.Reader {
	return &pacedReader{reader: r, cpuTime: processCPUTime, resumed: time.Now(), cpuAtResume: processCPUTime()}
}

// Read pauses for as much CPU time as the process has used since the last pause. This barely slows down an upload that
// mostly waits for the network, or a process that gets little CPU time anyway.
func (p *pacedReader) Read(b []byte) (int, error) {
	if elapsed := time.Since(p.resumed); elapsed >= paceInterval {
		computed := p.cpuTime() - p.cpuAtResume
		time.Sleep(min(computed, elapsed))
		p.resumed = time.Now()
		p.cpuAtResume = p.cpuTime()
	}
	return p.reader.Read(b)
}

func processCPUTime() time.Duration {
	var used unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &used) // every kernel has this clock
	return time.Duration(used.Nano())
}
