package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

// loadFigures are the first rows of the table.
type loadFigures [4]float64

// summary matches only if half of the names exist, so a server cannot win with failures.
var summary = regexp.MustCompile(`(?s)Queries completed: +(\d+).*NOERROR \d+ \((?:49|50)\.\d+%\), NXDOMAIN \d+ \S+\n.*Queries per second: +([\d.]+)`)

func (b *bench) dnsperf(ctx context.Context, s server, args ...string) (out string, answers, rate float64, err error) {
	cmd := exec.CommandContext(ctx, "taskset", append([]string{"-c", b.clientCPU, "dnsperf", "-s", s.addr.Addr().String(),
		"-p", fmt.Sprint(s.addr.Port()), "-d", filepath.Join(b.dir, "queries"), "-l", fmt.Sprint(duration.Seconds())}, args...)...)
	err = harness.InNetNS(b.clientNetNS, func() error {
		raw, err := cmd.CombinedOutput()
		out = string(raw)
		return err
	})
	found := summary.FindStringSubmatch(out)
	if err != nil || found == nil {
		return "", 0, 0, errors.Join(err, fmt.Errorf("dnsperf did not get the expected answers:\n%s", out[max(0, len(out)-1000):]))
	}
	_, err = fmt.Sscan(found[1]+" "+found[2], &answers, &rate)
	return out, answers, rate, err
}

func (b *bench) load(ctx context.Context, s server) (loadFigures, error) {
	before, beforeErr := figures.CPU(s.pid)
	_, answers, rate, rateErr := b.dnsperf(ctx, s)
	after, afterErr := figures.CPU(s.pid)
	out, _, _, err := b.dnsperf(ctx, s, "-Q", "10000", "-v")
	var latencies []float64
	for line := range strings.Lines(out) {
		if f := strings.Fields(line); len(f) == 5 && f[0] == ">" {
			seconds, parseErr := strconv.ParseFloat(f[4], 64)
			latencies, err = append(latencies, seconds*1e6), errors.Join(err, parseErr)
		}
	}
	return loadFigures{rate, answers / (after - before).Seconds(), figures.Percentile(latencies, 50), figures.Percentile(latencies, 99)},
		errors.Join(beforeErr, rateErr, afterErr, err)
}

// delays returns the milliseconds from sending a create until its record is answered. They include the commit.
func (b *bench) delays(ctx context.Context, s server) ([]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	delays := make([]float64, 200)
	for i := range delays {
		start := time.Now()
		name, err := b.createService(ctx)
		if err == nil {
			err = b.awaitRecord(ctx, s, name)
		}
		if err != nil {
			return nil, err
		}
		delays[i] = time.Since(start).Seconds() * 1e3
	}
	return delays, nil
}

func (b *bench) awaitRecord(ctx context.Context, s server, service string) error {
	return harness.InNetNS(b.clientNetNS, func() error {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Microsecond) {
			if reply, err := dns.Exchange(new(dns.Msg).SetQuestion(service+suffix, dns.TypeA), s.addr.String()); err == nil && len(reply.Answer) > 0 {
				return nil
			}
		}
		return fmt.Errorf("%s has no record of %s: %w", s.name, service, ctx.Err())
	})
}
