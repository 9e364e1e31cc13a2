package siteprocess

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

const (
	// A scrape of the child ends at the first of these bounds.
	scrapeTimeout  = 8 * time.Second
	maxScrapeBytes = 64 << 20
	maxSamples     = 200_000

	droppedLines = "holt_access_log_dropped_lines_total"
)

// childPrefixes begin the names of the child's metrics. So the child cannot forge a metric of the agent.
var childPrefixes = []string{"nginx_ingress_controller_", "holt_access_log_", "holt_sites_client_"}

// sample is one series. A scrape is a sequence of samples.
type sample struct {
	_          struct{} `cbor:",toarray"`
	Name, Help string
	Labels     map[string]string
	Type       prometheus.ValueType // zero for a histogram
	Value      float64              // the sum of a histogram
	Count      uint64
	Buckets    map[float64]uint64
}

// question is an order with the descriptor of the socket for its answer.
type question struct {
	order order
	fd    int
}

// answer runs in the child.
func (c *child) answer(socket *os.File, write func(*cbor.Encoder)) {
	conn, err := connOf(socket)
	if err != nil {
		c.log.Warn("the metrics of sites cannot be sent", "error", err)
		return
	}
	defer conn.Close()
	out := bufio.NewWriter(conn)
	defer out.Flush()
	write(cbor.NewEncoder(out))
}

func (c *child) writeMetrics(encoder *cbor.Encoder) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(c.proxy.Collector())
	families, err := registry.Gather()
	if err != nil {
		c.log.Warn("some metrics of sites are left out", "error", err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			s := sample{Name: f.GetName(), Help: f.GetHelp(), Labels: map[string]string{}}
			for _, l := range m.Label {
				s.Labels[l.GetName()] = l.GetValue()
			}
			switch h := m.Histogram; {
			case h != nil:
				s.Value, s.Count, s.Buckets = h.GetSampleSum(), h.GetSampleCount(), map[float64]uint64{}
				for _, b := range h.Bucket {
					s.Buckets[b.GetUpperBound()] = b.GetCumulativeCount()
				}
			case m.Counter != nil:
				s.Type, s.Value = prometheus.CounterValue, m.Counter.GetValue()
			default:
				s.Type, s.Value = prometheus.GaugeValue, m.Gauge.GetValue()
			}
			if encoder.Encode(s) != nil {
				return // the agent has given up, and logs why
			}
		}
	}
}

// Collect sends the child's metrics and those of its process. It sends nothing while no child serves.
func (s *Supervisor) Collect(out chan<- prometheus.Metric) {
	s.mu.Lock()
	pid := s.pid
	s.mu.Unlock()
	if pid == 0 {
		return
	}
	process := collectors.ProcessCollectorOpts{Namespace: "holt_sites", PidFn: func() (int, error) { return pid, nil }}
	collectors.NewProcessCollector(process).Collect(out)
	if err := s.scrape(out); err != nil {
		s.cfg.Log.Warn("the metrics of sites are incomplete", "error", err)
	}
}

func (s *Supervisor) scrape(out chan<- prometheus.Metric) error {
	conn, err := s.ask(order{Scrape: true}, scrapeTimeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	return readSamples(conn, s.output.unwritten.Load(), out)
}

// ask returns the socket on which the child answers the order.
func (s *Supervisor) ask(o order, timeout time.Duration) (net.Conn, error) {
	conn, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	_ = conn.SetReadDeadline(time.Now().Add(timeout)) // the socket is open
	select {
	case s.questions <- question{o, theirs}:
		return conn, nil
	case <-time.After(timeout):
		closeFD(theirs)
		return nil, errors.Join(os.ErrDeadlineExceeded, conn.Close())
	}
}

// readSamples adds the lines that the agent could not write to those that the child has dropped.
func readSamples(from io.Reader, unwritten uint64, out chan<- prometheus.Metric) error {
	limited := &io.LimitedReader{R: from, N: maxScrapeBytes}
	decoder := fromChild.NewDecoder(bufio.NewReader(limited))
	for range maxSamples {
		var s sample
		switch err := decoder.Decode(&s); {
		case err != nil && limited.N == 0:
			return fmt.Errorf("they have more than %d MiB", maxScrapeBytes>>20)
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case s.Name == droppedLines:
			s.Value += float64(unwritten)
		}
		m, err := s.metric()
		if err != nil {
			return fmt.Errorf("%.200s", err)
		}
		out <- m
	}
	return fmt.Errorf("they have more than %d series", maxSamples)
}

func (s sample) metric() (prometheus.Metric, error) {
	if !slices.ContainsFunc(childPrefixes, func(prefix string) bool { return strings.HasPrefix(s.Name, prefix) }) {
		return nil, fmt.Errorf("%q is no metric of sites", s.Name)
	}
	desc := prometheus.NewDesc(s.Name, s.Help, nil, s.Labels)
	if s.Type == 0 {
		return prometheus.NewConstHistogram(desc, s.Count, s.Value, s.Buckets)
	}
	return prometheus.NewConstMetric(desc, s.Type, s.Value)
}
