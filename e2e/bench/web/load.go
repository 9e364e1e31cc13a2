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
)

// window is the length of one load.
const window = 2 * time.Second

// Each load returns the latencies of its requests, which have all succeeded.
var loads = []struct {
	name string
	run  func(ctx context.Context, dir, addr string) ([]time.Duration, error)
}{
	{"HTTP/1.1", func(ctx context.Context, dir, addr string) ([]time.Duration, error) {
		return h2load(ctx, dir, addr, "http/1.1", "--h1", "-c64")
	}},
	{"HTTP/2", func(ctx context.Context, dir, addr string) ([]time.Duration, error) {
		return h2load(ctx, dir, addr, "h2", "-c8", "-m8")
	}},
	{"new connections", func(ctx context.Context, _, addr string) ([]time.Duration, error) { return newConnections(ctx, addr) }},
}

func h2load(ctx context.Context, dir, addr, protocol string, args ...string) ([]time.Duration, error) {
	file := filepath.Join(dir, "h2load.log")
	defer os.Remove(file)
	args = append(args, fmt.Sprint("-D", window.Seconds()), "--log-file", file, "--connect-to", addr, "https://"+hostName(0))
	out, err := exec.CommandContext(ctx, "h2load", args...).CombinedOutput()
	log, readErr := os.ReadFile(file)
	if err != nil || readErr != nil || !strings.Contains(string(out), " 0 failed, 0 errored") || !strings.Contains(string(out), "protocol: "+protocol) {
		return nil, errors.Join(err, readErr, fmt.Errorf("h2load failed:\n%s", out))
	}
	var latencies []time.Duration
	for line := range strings.Lines(string(log)) {
		_, micros, _ := strings.Cut(strings.TrimSpace(line), "\t200\t")
		latency, err := time.ParseDuration(micros + "us")
		if err != nil {
			return nil, fmt.Errorf("h2load logged %q", line)
		}
		latencies = append(latencies, latency)
	}
	return latencies, nil
}

// newTransport makes a full handshake with X25519 for each request, and speaks HTTP/1.1.
func newTransport(host string) *http.Transport {
	return &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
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

func newConnections(ctx context.Context, addr string) ([]time.Duration, error) {
	var latencies [16][]time.Duration
	var clients errgroup.Group
	start := time.Now()
	for i := range latencies {
		clients.Go(func() error {
			transport := newTransport(hostName(0))
			for begin := time.Now(); begin.Sub(start) < window; begin = time.Now() {
				if err := get(ctx, transport, "https://"+addr, hostName(0)); err != nil {
					return err
				}
				latencies[i] = append(latencies[i], time.Since(begin))
			}
			return nil
		})
	}
	err := clients.Wait()
	return slices.Concat(latencies[:]...), err
}
