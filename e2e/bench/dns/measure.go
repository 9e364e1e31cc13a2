package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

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

func (b *bench) load(ctx context.Context, s server) error {
	before, beforeErr := figures.CPU(s.pid)
	_, answers, rate, rateErr := b.dnsperf(ctx, s)
	after, afterErr := figures.CPU(s.pid)
	out, _, _, err := b.dnsperf(ctx, s, "-Q", "10000", "-v")
	var latencies []time.Duration
	for line := range strings.Lines(out) {
		if f := strings.Fields(line); len(f) == 5 && f[0] == ">" {
			latency, parseErr := time.ParseDuration(f[4] + "s")
			latencies = append(latencies, latency)
			err = errors.Join(err, parseErr)
		}
	}
	if err := errors.Join(beforeErr, rateErr, afterErr, err); err != nil {
		return err
	}
	b.table.Add("answers a second, on one core", s.column, figures.Count, rate)
	b.table.Add("CPU time for an answer", s.column, figures.Seconds, (after-before).Seconds()/answers)
	b.table.AddTimes("latency at 10000 queries a second, p50", s.column, figures.Percentile(latencies, 50))
	b.table.AddP99("latency at 10000 queries a second, p99", s.column, latencies)
	return nil
}

// delays measures from sending a create until its record is answered. That includes the commit.
func (b *bench) delays(ctx context.Context, s server) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for range 200 {
		start := time.Now()
		name, err := b.createService(ctx)
		if err == nil {
			err = b.awaitRecord(ctx, s, name)
		}
		if err != nil {
			return err
		}
		b.table.AddTimes("create of a Service to its record", s.column, time.Since(start))
	}
	return nil
}

func (b *bench) awaitRecord(ctx context.Context, s server, service string) error {
	return harness.InNetNS(b.clientNetNS, func() error {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Microsecond) {
			if reply, err := dns.Exchange(new(dns.Msg).SetQuestion(service+suffix, dns.TypeA), s.addr.String()); err == nil && len(reply.Answer) > 0 {
				return nil
			}
		}
		return fmt.Errorf("%s has no record of %s: %w", b.table.Columns[s.column], service, ctx.Err())
	})
}
