package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

const (
	sampleEvery = 200 * time.Millisecond
	// stall is a delay of the observer's timer that shows that the whole machine stood still.
	stall = time.Second
)

var (
	podUID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	// firstProcess matches the status of a process that has the number 1 in a PID namespace of its own.
	firstProcess = regexp.MustCompile(`(?m)^NSpid:.*\d\t1$`)
	writeCalls   = regexp.MustCompile(`syscw: \d+`)
)

// observer follows the containers in the kernel. It asks neither the API nor the agents, so it sees through every fault.
type observer struct {
	local *localcluster.Cluster
	hosts []string

	mu      sync.Mutex // guards what follows
	alive   map[int]*process
	ended   []judge.Container
	stalls  []judge.Fault
	sampled time.Time
	failure error
}

// process is a container that lived at the last sample.
type process struct {
	judge.Container
	writes string // the kernel's count, which grows while a fenced pod works
}

// run samples until ctx ends.
func (o *observer) run(ctx context.Context) {
	for from := time.Now(); harness.Sleep(ctx, sampleEvery); from = time.Now() {
		if to := time.Now(); to.Sub(from) > sampleEvery+stall {
			o.mu.Lock()
			o.stalls = append(o.stalls, judge.Fault{Kind: "stall of this machine", Effect: judge.Silence, Hosts: o.hosts, From: from, To: to})
			o.mu.Unlock()
		}
		o.sample()
	}
}

// sample brings the record up to date, and returns the cgroups of pods.
func (o *observer) sample() (traces []judge.Trace) {
	o.mu.Lock()
	defer o.mu.Unlock()
	begun := time.Now()
	alive := map[int]*process{}
	for _, host := range o.hosts {
		groups, err := localcluster.Cgroups(o.local, host)
		if err != nil {
			o.failure = err
			return nil
		}
		for dir, pids := range groups {
			uid := podUID.FindString(dir)
			if uid == "" {
				continue
			}
			traces = append(traces, judge.Trace{UID: uid, Node: host, Path: dir})
			for _, pid := range pids {
				if p := o.inspect(host, uid, pid); p != nil {
					alive[pid] = p
				}
			}
		}
	}
	for pid, p := range o.alive {
		if alive[pid] != p {
			p.Ended = time.Now()
			o.ended = append(o.ended, p.Container)
		}
	}
	o.alive = alive
	o.sampled = begun
	return traces
}

// inspect returns nil unless the process is the first of a container.
func (o *observer) inspect(host, uid string, pid int) *process {
	p := o.alive[pid]
	if p == nil || p.Pod.UID != uid {
		if !firstProcess.Match(readProc(pid, "status")) {
			return nil
		}
		// The folder of the logs is called NAMESPACE_NAME_UID.
		logs := o.glob(host, "*data/logs/*_*_"+uid)
		if len(logs) == 0 {
			return nil
		}
		name := strings.Split(filepath.Base(logs[0]), "_")[1]
		pod := judge.Pod{Name: name, UID: uid, Node: host, Class: classOf(name)}
		p = &process{Container: judge.Container{Pod: pod, PID: pid, Started: time.Now()}}
	}
	// A pinned pod is never fenced, so it counts as working for as long as it lives.
	if p.Pod.Class == judge.Pinned {
		p.LastRan = o.sampled
	}
	if p.Pod.Class.IsFenced() {
		if writes := string(writeCalls.Find(readProc(pid, "io"))); writes != "" && writes != p.writes {
			p.writes = writes
			p.LastRan = o.sampled
		}
	}
	return p
}

// readProc returns nothing for a process that has ended.
func readProc(pid int, file string) []byte {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	return data
}

// glob finds files below a host's folder.
func (o *observer) glob(host, pattern string) []string {
	files, _ := filepath.Glob(filepath.Join(filepath.Dir(o.local.DataDir(host)), pattern)) // the patterns are valid
	return files
}

// look returns the containers that run now, and all cgroups and folders of pods.
func (o *observer) look() ([]judge.Container, []judge.Trace) {
	traces := o.sample()
	for _, host := range o.hosts {
		for _, dir := range slices.Concat(o.glob(host, "*/pods/*"), o.glob(host, "*data/logs/*"), o.glob(host, "*data/kubelet/pods/*")) {
			if uid := podUID.FindString(dir); uid != "" {
				traces = append(traces, judge.Trace{UID: uid, Node: host, Path: dir})
			}
		}
	}
	return o.running(), traces
}

// running returns the containers of the last sample.
func (o *observer) running() []judge.Container {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.runningLocked()
}

func (o *observer) runningLocked() (out []judge.Container) {
	for _, p := range o.alive {
		out = append(out, p.Container)
	}
	return out
}

// report adds to a step what has happened since the last report.
func (o *observer) report(step *judge.Step) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	step.Containers = append(o.ended, o.runningLocked()...)
	step.Faults = append(step.Faults, o.stalls...)
	o.ended = nil
	o.stalls = nil
	seenToWork := func(c judge.Container) bool { return c.Pod.Class.IsFenced() && c.LastRan.After(c.Started) }
	if !slices.ContainsFunc(step.Containers, seenToWork) {
		return errors.Join(o.failure, errors.New("no fenced pod is seen to work; the kernel needs CONFIG_TASK_IO_ACCOUNTING"))
	}
	return o.failure
}
