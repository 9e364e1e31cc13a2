package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"k8s.io/client-go/tools/remotecommand"

	"github.com/holt-project/holt/agent/fence"
	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/streams"
	"github.com/holt-project/holt/internal/localcluster"
)

const (
	execRuns = 100
	lineRuns = 100
	logRuns  = 10
	// logSize is how much of a log is read, in megabytes: no more than is kept when logs are rotated.
	logSize = 20
)

// streams measures exec, and how fast and how soon logs come through the API.
func (b *bench) streams(ctx context.Context) error {
	if err := b.running(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	load, err := streams.New(b.cluster)
	if err != nil {
		return err
	}
	execs, err := execTimes(ctx, load)
	if err != nil {
		return err
	}
	b.table.AddTimes("exec of a short command", holt, execs...)
	lines, err := lineTimes(ctx, load)
	if err != nil {
		return err
	}
	b.table.AddTimes("a log line, from the container to a client that follows", holt, lines...)
	logs, err := logTimes(ctx, load)
	b.table.AddTimes(fmt.Sprintf("a log of %d MB through the API", logSize), holt, logs...)
	return err
}

func execTimes(ctx context.Context, load *streams.Load) ([]time.Duration, error) {
	remove, err := load.Pod(ctx, "shell", "sleep")
	if err != nil {
		return nil, err
	}
	var took []time.Duration
	for range execRuns {
		begun := time.Now()
		if err := load.Exec(ctx, "shell", remotecommand.StreamOptions{Stdout: io.Discard}, "/bin/toolbox", "id"); err != nil {
			return nil, err
		}
		took = append(took, time.Since(begun))
	}
	return took, remove()
}

// lineTimes compares the time that a container prints with that at which it comes.
func lineTimes(ctx context.Context, load *streams.Load) ([]time.Duration, error) {
	remove, err := load.Pod(ctx, "clock", "tick", "100ms")
	if err != nil {
		return nil, err
	}
	following, stop := context.WithCancel(ctx)
	defer stop()
	out, in := io.Pipe()
	go func() { in.CloseWithError(load.Log(following, "clock", true, in)) }()
	var took []time.Duration
	begun := fence.SinceBoot()
	lines := bufio.NewScanner(out)
	for len(took) < lineRuns && lines.Scan() {
		written, err := strconv.ParseInt(lines.Text(), 10, 64)
		if err != nil {
			return nil, err
		}
		if at := time.Duration(written); at > begun { // not what was there before
			took = append(took, fence.SinceBoot()-at)
		}
	}
	return took, errors.Join(lines.Err(), remove())
}

func logTimes(ctx context.Context, load *streams.Load) ([]time.Duration, error) {
	remove, err := load.Pod(ctx, "talker", "say", strconv.Itoa(logSize), "1000")
	if err != nil {
		return nil, err
	}
	if err := load.Log(ctx, "talker", true, io.Discard); err != nil { // until it is whole
		return nil, err
	}
	var took []time.Duration
	for range logRuns {
		begun := time.Now()
		came := counter(0)
		if err := load.Log(ctx, "talker", false, &came); err != nil {
			return nil, err
		}
		if came != logSize*1e6 {
			return nil, fmt.Errorf("a log of %d MB has %d bytes", logSize, came)
		}
		took = append(took, time.Since(begun))
	}
	return took, remove()
}

// counter counts bytes.
type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

// scale makes as many and as large streams as a cluster has to bear, and tells what its processes weighed at most.
func (b *bench) scale(ctx context.Context) error {
	if err := b.running(ctx); err != nil {
		return err
	}
	load, err := streams.New(b.cluster)
	if err != nil {
		return err
	}
	for _, s := range []struct {
		what string
		do   func(context.Context) error
	}{
		{"100 exec sessions at once, 1 MB both ways each", func(ctx context.Context) error { return load.Sessions(ctx, 100, 1e6) }},
		{"1 GB through a forwarded port, both ways", func(ctx context.Context) error { return load.Forward(ctx, 1e9) }},
		{"a log of 1 GB followed by 20 clients", func(ctx context.Context) error { return load.FollowedLog(ctx, 20, 1000, 5) }},
	} {
		bounded, cancel := context.WithTimeout(ctx, 10*time.Minute)
		hosts, err := b.cluster.Local.Hosts(bounded)
		if err != nil {
			cancel()
			return err
		}
		for _, h := range hosts {
			err = errors.Join(err, figures.ForgetPeak(h.PID))
		}
		begun := time.Now()
		err = errors.Join(err, s.do(bounded))
		cancel()
		if err != nil {
			return fmt.Errorf("%s: %w", s.what, err)
		}
		b.table.AddTimes(s.what, holt, time.Since(begun))
		most := map[string]int64{}
		for _, h := range hosts {
			peak, err := figures.Peak(h.PID)
			if err != nil {
				return err
			}
			most[h.Role] = max(most[h.Role], peak)
		}
		for _, role := range []string{localcluster.RoleServer, localcluster.RoleAgent} {
			b.table.AddReading(s.what+": peak memory, "+role, holt, figures.Bytes, float64(most[role]))
		}
	}
	return nil
}
