package stats

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/vishvananda/netlink"

	"github.com/holt-project/holt/agent/shim/cgroup"
)

// cadvisorSeries is one of cAdvisor's metrics.
type cadvisorSeries struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

func cadvisorMetric(name, help string, extraLabels ...string) cadvisorSeries {
	labels := append([]string{"container", "id", "image", "name", "namespace", "pod"}, extraLabels...)
	s := cadvisorSeries{kind: prometheus.GaugeValue, desc: prometheus.NewDesc("container_"+name, help, labels, nil)}
	if strings.HasSuffix(name, "_total") {
		s.kind = prometheus.CounterValue
	}
	return s
}

var (
	cpuUsage         = cadvisorMetric("cpu_usage_seconds_total", "Cumulative cpu time consumed in seconds", "cpu")
	cpuPeriods       = cadvisorMetric("cpu_cfs_periods_total", "CPU limit enforcement periods in which the container ran")
	cpuThrottled     = cadvisorMetric("cpu_cfs_throttled_periods_total", "Periods in which the container reached its CPU limit")
	cpuThrottledTime = cadvisorMetric("cpu_cfs_throttled_seconds_total", "Total time that the container was throttled by its CPU limit")

	memoryUsage   = cadvisorMetric("memory_usage_bytes", "Current memory usage in bytes")
	memoryWorking = cadvisorMetric("memory_working_set_bytes", "Current working set in bytes")
	memoryRSS     = cadvisorMetric("memory_rss", "Size of RSS in bytes")
	memoryCache   = cadvisorMetric("memory_cache", "Page cache in bytes")
	memorySwap    = cadvisorMetric("memory_swap", "Swap usage in bytes")

	diskReads   = cadvisorMetric("fs_reads_total", "Read requests to a block device", "device")
	diskWrites  = cadvisorMetric("fs_writes_total", "Write requests to a block device", "device")
	diskRead    = cadvisorMetric("fs_reads_bytes_total", "Bytes read from a block device", "device")
	diskWritten = cadvisorMetric("fs_writes_bytes_total", "Bytes written to a block device", "device")

	receivedBytes   = cadvisorMetric("network_receive_bytes_total", "Bytes that the pod has received", "interface")
	receivedPackets = cadvisorMetric("network_receive_packets_total", "Packets that the pod has received", "interface")
	receiveDrops    = cadvisorMetric("network_receive_packets_dropped_total", "Packets dropped while receiving", "interface")
	receiveErrors   = cadvisorMetric("network_receive_errors_total", "Errors while receiving", "interface")
	sentBytes       = cadvisorMetric("network_transmit_bytes_total", "Bytes that the pod has sent", "interface")
	sentPackets     = cadvisorMetric("network_transmit_packets_total", "Packets that the pod has sent", "interface")
	sendDrops       = cadvisorMetric("network_transmit_packets_dropped_total", "Packets dropped while sending", "interface")
	sendErrors      = cadvisorMetric("network_transmit_errors_total", "Errors while sending", "interface")
)

// cadvisor exports the containers' usage for dashboards that scrape the kubelet's /metrics/cadvisor.
type cadvisor struct{ meter *Meter }

// Describe sends no descriptions, because deriving them from Collect would trigger a measurement.
func (cadvisor) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c cadvisor) Collect(out chan<- prometheus.Metric) {
	d := c.meter.latestDetails()
	devices := deviceNames{}
	for _, a := range d.attempts {
		_, id, _ := strings.Cut(a.status.ContainerID, "://")
		labels := []string{a.Name, a.group.Path(), a.status.Image, id, a.pod.Namespace, a.pod.Name}
		s := samples{out: out, at: a.CPU.Time.Time, labels: labels}
		s.add(cpuUsage, time.Duration(*a.CPU.UsageCoreNanoSeconds).Seconds(), "total")
		s.add(memoryUsage, float64(*a.Memory.UsageBytes))
		s.add(memoryWorking, float64(*a.Memory.WorkingSetBytes))
		s.add(memoryRSS, float64(*a.Memory.RSSBytes))
		if counters, ok := d.counters[a.group.Path()]; ok {
			s.at = d.at
			s.counters(counters, devices)
		}
	}
	for _, pod := range d.pods {
		if link := d.links[pod.UID]; link != nil { // a sandbox has no container and no image
			labels := []string{"", c.meter.cfg.Group(pod), "", string(pod.UID), pod.Namespace, pod.Name}
			s := samples{out: out, at: d.at, labels: labels}
			s.link(link)
		}
	}
}

// samples sends the values of one container or sandbox.
type samples struct {
	out    chan<- prometheus.Metric
	at     time.Time
	labels []string
}

func (s samples) add(series cadvisorSeries, value float64, extraLabels ...string) {
	s.out <- prometheus.NewMetricWithTimestamp(s.at,
		prometheus.MustNewConstMetric(series.desc, series.kind, value, slices.Concat(s.labels, extraLabels)...))
}

func (s samples) counters(c cgroup.Counters, devices deviceNames) {
	s.add(memoryCache, float64(c.Cache))
	if c.Swap != nil {
		s.add(memorySwap, float64(*c.Swap))
	}
	if c.Periods > 0 {
		s.add(cpuPeriods, float64(c.Periods))
		s.add(cpuThrottled, float64(c.ThrottledPeriods))
		s.add(cpuThrottledTime, c.Throttled.Seconds())
	}
	for number, io := range c.Disks {
		if device := devices.of(number); device != "" {
			s.add(diskReads, float64(io.Reads), device)
			s.add(diskWrites, float64(io.Writes), device)
			s.add(diskRead, float64(io.ReadBytes), device)
			s.add(diskWritten, float64(io.WrittenBytes), device)
		}
	}
}

func (s samples) link(l *netlink.LinkStatistics) {
	for series, value := range map[cadvisorSeries]uint64{
		receivedBytes: l.RxBytes, receivedPackets: l.RxPackets, receiveDrops: l.RxDropped, receiveErrors: l.RxErrors,
		sentBytes: l.TxBytes, sentPackets: l.TxPackets, sendDrops: l.TxDropped, sendErrors: l.TxErrors,
	} {
		s.add(series, float64(value), podLink)
	}
}

// deviceNames caches the paths of block devices by MAJOR:MINOR.
type deviceNames map[string]string

// of returns a path such as /dev/sda, or "" if the link in /sys cannot be read, as for a device that was removed.
func (n deviceNames) of(number string) string {
	name, known := n[number]
	if !known {
		if target, err := os.Readlink("/sys/dev/block/" + number); err == nil {
			name = "/dev/" + filepath.Base(target)
		}
		n[number] = name
	}
	return name
}
