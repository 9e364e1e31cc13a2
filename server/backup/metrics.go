package backup

import "github.com/prometheus/client_golang/prometheus"

// Collectors returns the metrics of the schedule, for the targets disk and s3. The target s3 is the location, even if that is
// a directory.
func (s *Schedule) Collectors() []prometheus.Collector {
	all := gauges("disk", func() *Status { return new(s.Status()) })
	interval := prometheus.GaugeOpts{Name: "holt_backup_interval_seconds", Help: "Time between two scheduled backups."}
	all = append(all, prometheus.NewGaugeFunc(interval, s.Interval.Seconds))
	if s.Uploader != nil {
		all = append(all, gauges("s3", s.Uploader.report)...)
	}
	return all
}

func gauges(target string, status func() *Status) []prometheus.Collector {
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: prometheus.Labels{"target": target}}, value)
	}
	return []prometheus.Collector{
		gauge("holt_backup_newest_timestamp_seconds", "Creation time of the target's newest scheduled backup, or 0 if no backup is known.",
			func() float64 { return float64(max(0, status().Newest.Unix())) }),
		gauge("holt_backup_failing", "1 if the last backup to the target failed.", func() float64 {
			if status().Error != "" {
				return 1
			}
			return 0
		}),
	}
}
