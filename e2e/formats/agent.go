package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/e2e/harness"
)

const (
	clusterPrefix = "formats-"
	agentName     = "agent-1"
)

// agent records an agent with a running, a restarted and a finished pod.
func (r recording) agent(ctx context.Context) (err error) {
	if err := harness.RemoveLeftovers(ctx, clusterPrefix); err != nil {
		return err
	}
	c, err := harness.Up(ctx, r.programs, fmt.Sprint(clusterPrefix, os.Getpid()), harness.Size{Servers: 1, Agents: 1}, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Down(context.WithoutCancel(ctx))) }()
	for _, args := range [][]string{
		{"apply", "-f", manifest("pods.yaml")},
		{"wait", "pod/running", "pod/restarted", "--for=condition=Ready"},
		{"set", "image", "pod/restarted", "main=holt.local/whoami:2"},
		{"wait", "pod/restarted", "--for=jsonpath={.status.containerStatuses[0].restartCount}=1"},
		{"wait", "pod/finished", "--for=jsonpath={.status.phase}=Failed"},
	} {
		err := harness.AwaitCommand(ctx, "kubectl succeeds", func(ctx context.Context) error {
			_, err := c.Kubectl(ctx, args...)
			return err
		})
		if err != nil {
			return err
		}
	}
	data := c.Local.DataDir(agentName)
	err = harness.Await(ctx, "the layers are synced", func(context.Context) error {
		if marks, _ := filepath.Glob(filepath.Join(data, "images/layers/*/unsettled")); len(marks) > 0 {
			return fmt.Errorf("there are the marks %v", marks)
		}
		return nil
	})
	if err != nil {
		return err
	}
	pods, podsErr := c.Pods(ctx, "default", "")
	images, imagesErr := listImages(ctx, filepath.Join(c.Local.RunDir(agentName), "images", "control.sock"))
	return errors.Join(podsErr, imagesErr, r.addJSON("pods.json", pods), r.addJSON("images.json", images),
		r.addMatches("agent", data, "pods/*/record.json", "network/addresses*.json", "images/images/*", "images/layers/*/*"))
}

func listImages(ctx context.Context, socket string) (images json.RawMessage, err error) {
	agent := &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	response, err := agent.Get("http://agent/images")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&images)
	return images, err
}
