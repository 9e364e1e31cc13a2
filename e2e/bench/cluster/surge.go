package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/workloads/autoscale"
)

const (
	// clientsPerPod is the autoscaler's target, and the load before a surge.
	clientsPerPod = 10
	surgeFactor   = 10
	// calmTime lets the leader return to its slow rounds after the first clients have come.
	calmTime = 5 * time.Second
)

var autoscalers = autoscalingv2.SchemeGroupVersion.WithResource("horizontalpodautoscalers")

// surge measures how long an autoscaler takes to meet a surge.
func (b *bench) surge(ctx context.Context) error {
	if err := b.start(ctx); err != nil {
		return err
	}
	for round := range b.Rounds {
		node := b.cluster.Agents()[round%2].Address
		requests, err := b.timeSurge(ctx, fmt.Sprint("requests-", round), autoscale.OpenRequests, node)
		if err != nil {
			return fmt.Errorf("through an Ingress: %w", err)
		}
		b.table.AddTimes("a tenfold surge, until enough pods serve", holt, requests)
		connections, err := b.timeSurge(ctx, fmt.Sprint("connections-", round), autoscale.OpenConnections, node)
		if err != nil {
			return fmt.Errorf("through a Service: %w", err)
		}
		b.table.AddTimes("the same with connections through a Service", holt, connections)
	}
	return nil
}

// timeSurge measures a new app, because one that has been scaled up stays large for minutes.
func (b *bench) timeSurge(ctx context.Context, name, metric, node string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	app := sleepingWhoami(name)
	app.StaysAwake = true
	app.HasSite = metric == autoscale.OpenRequests
	port, err := b.cluster.CreateSleeper(ctx, app)
	if err != nil {
		return 0, err
	}
	if app.HasSite {
		port = 80
	}
	address := net.JoinHostPort(node, fmt.Sprint(port))
	err = harness.Await(ctx, name+" answers", func(ctx context.Context) error {
		_, err := harness.AskSleeper(ctx, address, app.Host())
		return err
	})
	if err != nil {
		return 0, err
	}
	if err := b.cluster.API.Create(ctx, autoscalers, oneStepAutoscaler(name, metric)); err != nil {
		return 0, err
	}
	took, err := raiseTenfold(ctx, address, "http://"+app.Host())
	return took, errors.Join(err, b.removeApp(ctx, name))
}

func raiseTenfold(ctx context.Context, address, site string) (time.Duration, error) {
	crowd := harness.NewCrowd(ctx, address, site)
	defer crowd.Stop()
	crowd.Add(clientsPerPod)
	harness.Sleep(ctx, calmTime)
	begun := time.Now()
	crowd.Add((surgeFactor - 1) * clientsPerPod)
	serving, err := crowd.AwaitPods(surgeFactor)
	return serving.Sub(begun), err
}

func (b *bench) removeApp(ctx context.Context, name string) error {
	_, err := b.cluster.Kubectl(ctx, "delete", "--namespace", namespace, "--cascade=foreground", "hpa,deployment", name)
	return err
}

// oneStepAutoscaler has the policy that the Compose key autoscale sets.
func oneStepAutoscaler(name, metric string) *autoscalingv2.HorizontalPodAutoscaler {
	const maxReplicas = 2 * surgeFactor
	target := autoscalingv2.MetricTarget{Type: autoscalingv2.AverageValueMetricType, AverageValue: resource.NewQuantity(clientsPerPod, resource.DecimalSI)}
	source := &autoscalingv2.PodsMetricSource{Metric: autoscalingv2.MetricIdentifier{Name: metric}, Target: target}
	policy := autoscalingv2.HPAScalingPolicy{Type: autoscalingv2.PodsScalingPolicy, Value: maxReplicas, PeriodSeconds: 15}
	return &autoscalingv2.HorizontalPodAutoscaler{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: "Deployment", Name: name},
			MaxReplicas:    maxReplicas,
			Metrics:        []autoscalingv2.MetricSpec{{Type: autoscalingv2.PodsMetricSourceType, Pods: source}},
			Behavior: &autoscalingv2.HorizontalPodAutoscalerBehavior{
				ScaleUp: &autoscalingv2.HPAScalingRules{Policies: []autoscalingv2.HPAScalingPolicy{policy}},
			},
		},
	}
}
