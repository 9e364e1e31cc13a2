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
	// A scrape of the child stops when it reaches any of these limits.
	scrapeTimeout  = 8 * time.Second
	maxScrapeBytes = 64 << 20
	maxSamples     = 200_000

	droppedLines = "holt_access_log_dropped_lines_total"
)

// childPrefixes begin the names of the child's metrics, so that the child cannot forge a metric of the agent.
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

// query is an order with the descriptor of the socket for its answer.
type query struct {
	order order
	fd    int
}

// answer writes the response to a query. It runs in the child.
func (c *child) answer(socket *os.File, write func(*cbor.Encoder)) {
	conn, err := connOf(socket)
	if err != nil {
		c.log.Warn("cannot send the site metrics to the agent", "error", err)
		return
	}
	defer conn.Close()
	out := bufio.NewWriter(conn)
	defer out.Flush() // fails only if the agent has given up, and the agent logs why
	write(cbor.NewEncoder(out))
}

// writeMetrics sends the proxy's metrics. If some cannot be gathered, it logs the error and sends the rest.
func (c *child) writeMetrics(encoder *cbor.Encoder) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(c.proxy.Collector())
	families, err := registry.Gather()
	if err != nil {
		c.log.Warn("cannot gather some site metrics", "error", err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			s := sample{Name: f.GetName(), Help: f.GetHelp(), Labels: map[string]string{}}
			for _, l := range m.Label {
				s.Labels[l.GetName()] = l.GetValue()
			}
			switch h := m.Histogram; {
			case h != nil:
				s.Value = h.GetSampleSum()
				s.Count = h.GetSampleCount()
				s.Buckets = map[float64]uint64{}
				for _, b := range h.Bucket {
					s.Buckets[b.GetUpperBound()] = b.GetCumulativeCount()
				}
			case m.Counter != nil:
				s.Type = prometheus.CounterValue
				s.Value = m.Counter.GetValue()
			default:
				s.Type = prometheus.GaugeValue
				s.Value = m.Gauge.GetValue()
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
	collectors.NewProcessCollector(process).Collect(out) // silently leaves out what it cannot read
	if err := s.scrape(out); err != nil {
		s.cfg.Log.Warn("the site metrics are incomplete", "error", err)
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
	_ = conn.SetReadDeadline(time.Now().Add(timeout)) // fails only on a closed socket, and this one is new
	select {
	case s.queries <- query{o, theirs}:
		return conn, nil
	case <-time.After(timeout):
		closeFD(theirs)
		return nil, errors.Join(os.ErrDeadlineExceeded, conn.Close())
	}
}

// readSamples decodes the child's metrics and sends them to out. It adds unwritten, the number of access log lines that the
// agent could not write, to the child's count of dropped lines. It stops at the first error, when the earlier metrics have
// already been sent.
func readSamples(from io.Reader, unwritten uint64, out chan<- prometheus.Metric) error {
	limited := &io.LimitedReader{R: from, N: maxScrapeBytes}
	decoder := childDecoding.NewDecoder(bufio.NewReader(limited))
	for range maxSamples {
		var s sample
		switch err := decoder.Decode(&s); {
		case err != nil && limited.N == 0:
			return fmt.Errorf("the site process sent more than %d MiB of metrics", maxScrapeBytes>>20)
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
	return fmt.Errorf("the site process sent more than %d series", maxSamples)
}

func (s sample) metric() (prometheus.Metric, error) {
	if !slices.ContainsFunc(childPrefixes, func(prefix string) bool { return strings.HasPrefix(s.Name, prefix) }) {
		return nil, fmt.Errorf("%q is not a site metric", s.Name)
	}
	desc := prometheus.NewDesc(s.Name, s.Help, nil, s.Labels)
	if s.Type == 0 {
		return prometheus.NewConstHistogram(desc, s.Count, s.Value, s.Buckets)
	}
	return prometheus.NewConstMetric(desc, s.Type, s.Value)
}
