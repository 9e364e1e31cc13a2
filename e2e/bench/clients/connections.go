package main

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
)

// busyPause makes the busy connections of one path send about rate requests per second together.
const busyPause = replicas * time.Second / rate

// openConnection is a connection through the Service that stays open during an event.
type openConnection struct {
	*harness.Connection
	name, node string
	// broken is closed once brokenAt and cause are set.
	broken   chan struct{}
	brokenAt time.Time
	cause    error
}

// use keeps the connection busy or idle until it breaks or is closed.
func (c *openConnection) use(busy bool) {
	if busy {
		for c.cause == nil {
			time.Sleep(busyPause)
			_, c.cause = c.Ask()
		}
	} else {
		c.cause = c.Idle()
	}
	c.brokenAt = time.Now()
	close(c.broken)
}

type openConnections []*openConnection

// connect opens a busy and an idle connection to each pod, on each path of the Service. The caller closes them.
func (a *app) connect(ctx context.Context, pods map[string]corev1.Pod) (openConnections, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	var all openConnections
	for _, p := range a.servicePaths() {
		for kind, busy := range map[string]bool{"busy": true, "idle": false} {
			for node, pod := range pods {
				connection, err := p.connectTo(ctx, pod.Name)
				if err != nil {
					all.close()
					return nil, err
				}
				name := kind + " connection through the " + p.name
				c := &openConnection{Connection: connection, name: name, node: node, broken: make(chan struct{})}
				all = append(all, c)
				go c.use(busy)
			}
		}
	}
	return all, nil
}

func (all openConnections) close() {
	for _, c := range all {
		c.Close()
		<-c.broken
	}
}

// awaitResets returns how long after its loss the last connection to a node broke, or waitLimit if one stays open that long.
func (all openConnections) awaitResets(ctx context.Context, node string, lost time.Time) (longest time.Duration) {
	ctx, cancel := context.WithDeadline(ctx, lost.Add(waitLimit))
	defer cancel()
	for _, c := range all {
		if c.node != node {
			continue
		}
		select {
		case <-c.broken:
		case <-ctx.Done():
		}
		if !c.isBroken() {
			return waitLimit
		}
		longest = max(longest, c.brokenAt.Sub(lost))
	}
	return longest
}

func (c *openConnection) isBroken() bool {
	select {
	case <-c.broken:
		return true
	default:
		return false
	}
}

// addWrongResets counts the broken connections to all nodes but the lost one, which may be "".
func (t *trial) addWrongResets(all openConnections, lost string) {
	count := 0
	for _, c := range all {
		if c.node != lost && c.isBroken() {
			count++
			t.logf("the %s to %s broke at %s: %v", c.name, c.node, c.brokenAt.Format(time.TimeOnly), c.cause)
		}
	}
	t.table.AddToTotal(t.row("open connections to healthy nodes, reset"), holt, count)
}
