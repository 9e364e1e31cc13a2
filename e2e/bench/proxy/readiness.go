package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
)

// measureReadiness switches a pod's readiness gate, and waits until the node ports of all agents accept or refuse.
func measureReadiness(ctx context.Context, c *harness.Cluster, table *figures.Table) error {
	const (
		gate    = "example.com/open"
		changes = 100
		warmUp  = 2
	)
	pod := newPod("server", "echo", fmt.Sprint(echoPort))
	service := newService(0)
	pod.Spec.ReadinessGates = []corev1.PodReadinessGate{{ConditionType: gate}}
	service.Spec.Type = corev1.ServiceTypeNodePort
	if err := errors.Join(c.API.Create(ctx, harness.PodsKind, pod), c.API.Create(ctx, harness.Services, service)); err != nil {
		return err
	}
	var times []time.Duration
	for i := range warmUp + changes {
		time.Sleep(100 * time.Millisecond)
		status := []corev1.ConditionStatus{corev1.ConditionTrue, corev1.ConditionFalse}[i%2]
		start := time.Now()
		if err := c.API.Do(ctx, client.Request{
			Method: http.MethodPatch, Path: client.Path(harness.PodsKind, pod.Namespace, pod.Name, "status"), ContentType: string(types.StrategicMergePatchType),
			Body: map[string]any{"status": corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: gate, Status: status}}}},
		}, nil); err != nil {
			return err
		}
		for _, agent := range c.Agents() {
			if err := awaitPort(ctx, fmt.Sprint(agent.Address, ":", service.Spec.Ports[0].NodePort), status == corev1.ConditionTrue); err != nil {
				state, _ := c.Kubectl(ctx, "get", "pods,endpointslices", "-o", "wide")
				return fmt.Errorf("change %d, to %s: %w\n%s", i, status, err, state)
			}
		}
		times = append(times, time.Since(start))
	}
	table.AddTimes(fmt.Sprintf("a change of readiness reaches %d nodes", hosts), holtColumn, times[warmUp:]...)
	return nil
}

func awaitPort(ctx context.Context, addr string, open bool) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
		conn, err := net.DialTimeout("tcp4", addr, timeout)
		if err == nil {
			_ = conn.Close()
		}
		if open && err == nil || !open && errors.Is(err, syscall.ECONNREFUSED) {
			return nil
		}
	}
	return fmt.Errorf("%s does not follow the pod's readiness: %w", addr, ctx.Err())
}
