package check

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/linux/slowness"
)

// The percentages from which a CPU counts as slow.
const (
	stolenPercent    = 10 // of the time in which the machine wanted to run
	pressurePercent  = 50 // of the last minute
	throttledPercent = 5  // of a cgroup's periods
)

// busyLoad is the load for each CPU that counts as slow on a kernel without pressure stall information.
const busyLoad = 2

// number returns 0 for a malformed number.
func number(text string) float64 {
	n, _ := strconv.ParseFloat(text, 64)
	return n
}

func cpu(c *checker) {
	slow := func(format string, args ...any) { c.add(Warning, fmt.Sprintf(format, args...), slowness.CPUAdvice) }
	cpus := 0.0
	for _, row := range c.rows("/proc/stat", 9) { // name, user, nice, system, idle, iowait, irq, softirq, steal
		if row[0] == "cpu" {
			stolen := number(row[8])
			if p := 100 * stolen / max(1, stolen+number(row[1])+number(row[2])+number(row[3])); p >= stolenPercent {
				slow("the hypervisor has stolen %.0f%% of the CPU time since boot", p)
			}
		} else if strings.HasPrefix(row[0], "cpu") {
			cpus++
		}
	}
	if rows := c.rows("/proc/pressure/cpu", 3); len(rows) > 0 {
		if p := number(strings.TrimPrefix(rows[0][2], "avg60=")); p >= pressurePercent {
			slow("processes have waited for a CPU for %.0f%% of the last minute", p)
		}
	} else if rows := c.rows("/proc/loadavg", 1); len(rows) > 0 && number(rows[0][0]) > busyLoad*max(1, cpus) {
		slow("the load average is %s on %.0f CPUs", rows[0][0], cpus)
	}
	for _, r := range c.roles() {
		if p := throttled(c, r.PID); p >= throttledPercent {
			slow("the %s has hit its cgroup's CPU limit in %.0f%% of the scheduling periods", r.Name, p)
		}
	}
}

// throttled returns the highest percentage of throttled periods among a process's cgroup and the cgroups above it.
func throttled(c *checker, pid int) (percent float64) {
	for line := range strings.Lines(c.read(fmt.Sprintf("/proc/%d/cgroup", pid))) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3) // number, controllers of version 1, path
		if len(parts) < 3 {
			continue
		}
		if parts[1] != "" && !slices.Contains(strings.Split(parts[1], ","), "cpu") {
			continue
		}
		for group := path.Join("/", parts[2]); ; group = path.Dir(group) {
			stat := map[string]float64{}
			for _, row := range c.rows(path.Join("/sys/fs/cgroup", parts[1], group, "cpu.stat"), 2) {
				stat[row[0]] = number(row[1])
			}
			percent = max(percent, 100*stat["nr_throttled"]/max(1, stat["nr_periods"]))
			if group == "/" {
				break
			}
		}
	}
	return percent
}

// lossSample is how long latency watches the connections of a server.
const lossSample = 5 * time.Second

// latency judges the open connections to the API's port, so it needs a running server or agent.
func latency(c *checker) {
	ports := []string{c.machine.Server.Settings["port"]}
	// Grant is empty if the agent's cluster.json cannot be read, and then only the server's own port is checked.
	for _, url := range c.machine.Grant().Servers {
		ports = append(ports, url[strings.LastIndexByte(url, ':')+1:])
	}
	toServer := func(to netip.AddrPort) bool { return slices.Contains(ports, strconv.Itoa(int(to.Port()))) }
	first, err := slowness.List(toServer)
	last := first
	if err == nil && len(first) > 0 && c.server {
		time.Sleep(lossSample)
		last, err = slowness.List(toServer)
	}
	// After a failure, warn and judge whichever connections were listed.
	if err != nil {
		c.add(Warning, "the latency to the servers is not known: "+err.Error(), "modprobe tcp_diag")
	}
	// only a leader sends enough in the sample
	recent := last.Paths(first)
	total := last.Paths(nil)
	for _, to := range slices.SortedFunc(maps.Keys(total), netip.AddrPort.Compare) {
		if fault := cmp.Or(recent[to].Fault(to.String()), total[to].Fault(to.String())); fault != "" {
			c.add(Warning, fault, slowness.NetworkAdvice)
		}
	}
}
