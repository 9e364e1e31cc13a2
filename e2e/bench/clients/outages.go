package main

import (
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
)

// markFile is in each pod's emptyDir, and holds the UID of the pod to which it was written.
const markFile = "/files/mark"

// outagesOf takes one node off the network for that long, and then cuts the power of another.
func outagesOf(length time.Duration) func(*trial, context.Context) error {
	return func(t *trial, ctx context.Context) error {
		hosts := t.cluster.Local
		if err := t.outage(ctx, t.victim(0).Name, length, hosts.Cut, hosts.Heal); err != nil {
			return err
		}
		return t.outage(ctx, t.victim(1).Name, length, hosts.Kill, hosts.Start)
	}
}

func (t *trial) outage(ctx context.Context, victim string, length time.Duration, fail, repair hostAction) error {
	before, err := t.app.spread(ctx)
	if err != nil {
		return err
	}
	for _, pod := range before {
		if err := t.app.kubectl(ctx, toolbox(pod, "write", markFile, string(pod.UID))); err != nil {
			return err
		}
	}
	var after []corev1.Pod
	err = t.underLoad(ctx, t.app.allClients(), func() (err error) {
		if err := fail(ctx, victim); err != nil {
			return err
		}
		harness.Sleep(ctx, length)
		if err := t.bringBack(ctx, repair, victim); err != nil {
			return err
		}
		after, err = t.app.awaitPods(ctx, replicas)
		harness.Sleep(ctx, aftermath)
		return err
	})
	if err != nil {
		return err
	}
	var replaced, filesLost int
	for _, pod := range before {
		if !slices.ContainsFunc(after, func(p corev1.Pod) bool { return p.UID == pod.UID }) {
			replaced++
			filesLost++
		} else if !t.hasMark(ctx, pod) {
			filesLost++
		}
	}
	t.logf("%s: %d pods replaced, %d emptyDirs lost", victim, replaced, filesLost)
	t.table.AddToTotal(t.row("pods replaced"), holt, replaced)
	t.table.AddToTotal(t.row("emptyDirs lost"), holt, filesLost)
	return nil
}

// hasMark retries for a while, because a node that has just returned may not be ready for an exec yet.
func (t *trial) hasMark(ctx context.Context, pod corev1.Pod) bool {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	var mark string
	err := harness.AwaitCommand(ctx, "the file in "+pod.Name+" is read", func(ctx context.Context) (err error) {
		mark, err = t.cluster.Kubectl(ctx, toolbox(pod, "cat", markFile)...)
		return err
	})
	if err != nil {
		t.logf("%v", err)
	}
	return strings.TrimSpace(mark) == string(pod.UID)
}

// toolbox returns the arguments of kubectl that run a command beside the pod's emptyDir.
func toolbox(pod corev1.Pod, command ...string) []string {
	return append([]string{"exec", pod.Name, "--container=files", "--", "/bin/toolbox"}, command...)
}
