package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/e2e/bench/figures"
)

// sample is the result of a load in which every request succeeded.
type sample struct {
	requests          int
	elapsed, p50, p99 time.Duration
}

var loads = []struct {
	name string
	run  func(ctx context.Context, dir, addr string) (sample, error)
}{
	{"HTTP/1.1, kept alive", func(ctx context.Context, dir, addr string) (sample, error) {
		return h2load(ctx, dir, addr, "http/1.1", "--h1", "-c64")
	}},
	{"HTTP/2, kept alive", func(ctx context.Context, dir, addr string) (sample, error) {
		return h2load(ctx, dir, addr, "h2", "-c8", "-m8")
	}},
	{"HTTP/1.1, new connections", func(ctx context.Context, _, addr string) (sample, error) { return newConnections(ctx, addr, false) }},
	{"HTTP/2, new connections", func(ctx context.Context, _, addr string) (sample, error) { return newConnections(ctx, addr, true) }},
}

func sampleOf(latencies []time.Duration, elapsed time.Duration) (sample, error) {
	if len(latencies) == 0 {
		return sample{}, errors.New("no request was answered")
	}
	warm := latencies[len(latencies)/10:] // the first requests wait for the handshakes of all connections
	return sample{len(latencies), elapsed, figures.Percentile(warm, 50), figures.Percentile(warm, 99)}, nil
}

func h2load(ctx context.Context, dir, addr, protocol string, args ...string) (sample, error) {
	file := filepath.Join(dir, "h2load.log")
	defer os.Remove(file)
	args = append(args, fmt.Sprint("-D", *seconds), "--log-file", file, "--connect-to", addr, "https://"+hostName(0))
	out, err := exec.CommandContext(ctx, "h2load", args...).CombinedOutput()
	log, readErr := os.ReadFile(file)
	if err != nil || readErr != nil || !strings.Contains(string(out), " 0 failed, 0 errored") || !strings.Contains(string(out), "protocol: "+protocol) {
		return sample{}, errors.Join(err, readErr, fmt.Errorf("h2load failed:\n%s", out))
	}
	var latencies []time.Duration
	for line := range strings.Lines(string(log)) {
		_, micros, _ := strings.Cut(strings.TrimSpace(line), "\t200\t")
		latency, err := time.ParseDuration(micros + "us")
		if err != nil {
			return sample{}, fmt.Errorf("h2load logged %q", line)
		}
		latencies = append(latencies, latency)
	}
	return sampleOf(latencies, time.Duration(*seconds)*time.Second)
}

// newTransport makes a full handshake with X25519 for each request.
func newTransport(host string, http2 bool) *http.Transport {
	var protocols http.Protocols
	protocols.SetHTTP1(!http2)
	protocols.SetHTTP2(http2)
	return &http.Transport{Protocols: &protocols, DisableKeepAlives: true, TLSClientConfig: &tls.Config{
		ServerName: host, InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519},
	}}
}

func get(ctx context.Context, transport *http.Transport, url, host string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Host = host
	answer, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if _, err := io.Copy(io.Discard, answer.Body); err != nil || answer.StatusCode == http.StatusOK {
		return err
	}
	return fmt.Errorf("%s at %s answers %s", host, url, answer.Status)
}

func newConnections(ctx context.Context, addr string, http2 bool) (sample, error) {
	var latencies [16][]time.Duration
	var clients errgroup.Group
	start := time.Now()
	for i := range latencies {
		clients.Go(func() error {
			transport := newTransport(hostName(0), http2)
			for begin := time.Now(); begin.Sub(start) < time.Second; begin = time.Now() {
				if err := get(ctx, transport, "https://"+addr, hostName(0)); err != nil {
					return err
				}
				latencies[i] = append(latencies[i], time.Since(begin))
			}
			return nil
		})
	}
	if err := clients.Wait(); err != nil {
		return sample{}, err
	}
	return sampleOf(slices.Concat(latencies[:]...), time.Since(start))
}
