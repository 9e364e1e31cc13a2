package usage

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// Sample asks a node for its use and traffic since the reader's previous request. The caller bounds the requests.
func Sample(ctx context.Context, agents Agents, node *corev1.Node, reader string, idle bool) (*nodestats.Sample, error) {
	target := fmt.Sprintf("%s?reader=%s&idle=%t", nodestats.SamplePath, url.QueryEscape(reader), idle)
	return get[nodestats.Sample](ctx, agents, node, target)
}

// Traffic is like Sample, but spares the node from measuring its pods. The caller bounds the requests.
func Traffic(ctx context.Context, agents Agents, node *corev1.Node, reader string) (*nodestats.Sample, error) {
	target := fmt.Sprintf("%s?reader=%s&use=false", nodestats.SamplePath, url.QueryEscape(reader))
	return get[nodestats.Sample](ctx, agents, node, target)
}

// Summary asks a node for its summary. The caller bounds the requests.
func Summary(ctx context.Context, agents Agents, node *corev1.Node, withDisks bool) (*nodestats.Summary, error) {
	if withDisks {
		return get[nodestats.Summary](ctx, agents, node, summaryPath)
	}
	return get[nodestats.Summary](ctx, agents, node, summaryPath+onlyCPUAndMemory)
}

// EndpointCounters asks a node for the requests that its sites have sent to each endpoint in a namespace.
func (g *Gatherer) EndpointCounters(ctx context.Context, node *corev1.Node, namespace string) ([]nodestats.Counter, error) {
	counters, err := get[[]nodestats.Counter](ctx, g.agents, node, nodestats.EndpointsPath+"?namespace="+url.QueryEscape(namespace))
	if err != nil {
		return nil, err
	}
	return *counters, nil
}

// Activity asks a node how much the Services and pods are in use there.
func (g *Gatherer) Activity(ctx context.Context, node *corev1.Node, targets []appsleep.Target) ([]appsleep.Activity, error) {
	question, err := json.Marshal(targets)
	if err != nil {
		return nil, err
	}
	answer, err := send[[]appsleep.Activity](ctx, g.agents, node, http.MethodPost, appsleep.ActivityPath, bytes.NewReader(question))
	if err != nil {
		return nil, err
	}
	return *answer, nil
}
