package sleepwake

import (
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/sleeping"
)

// usage sums up the nodes' answers about all Services and pods of an app.
type usage struct {
	idle                    time.Duration
	busyService, silentNode string
	// busyPod has a client, which may have come through a Service that no longer leads to the app.
	busyPod string
	// refusingService has failed its last client. Its app stays awake, because only running pods can show what is wrong.
	refusingService string
	// isHeld is set if all nodes have applied the marks that the Services have now.
	isHeld bool
}

func (u usage) isIdleFor(after time.Duration) bool {
	isBusy := u.busyService != "" || u.busyPod != ""
	return u.silentNode == "" && !isBusy && u.refusingService == "" && u.idle >= after
}

// use returns the nodes' answers about the app, once. Without an answer it asks, and schedules another plan.
func (s *step) use() (usage, bool) {
	services := s.app.Services(s.view)
	podNames := s.podNamesByAddr()
	podAddrs := slices.SortedFunc(maps.Keys(podNames), netip.Addr.Compare)
	var targets []appsleep.Target
	for _, service := range services {
		targets = append(targets, targetOf(service))
	}
	for _, addr := range podAddrs {
		targets = append(targets, appsleep.Target{Pod: addr})
	}
	answer := s.survey.take(s.view, s.app.Key, targets)
	if answer == nil {
		s.awaitsAnswer = true
		s.plan.At(s.now.Add(answerPoll))
		return usage{}, false
	}
	use := usage{idle: math.MaxInt64, silentNode: answer.silentNode, isHeld: slices.ContainsFunc(services, serviceproxy.HasClusterIP)}
	for _, addr := range podAddrs {
		if answer.activity[appsleep.Target{Pod: addr}].Open > 0 {
			use.busyPod = podNames[addr]
		}
	}
	for _, service := range services {
		activity := answer.activity[targetOf(service)]
		if activity.Open > 0 {
			use.busyService = service.Name
		}
		if !serviceproxy.HasClusterIP(service) {
			continue // a Gateway's route may lead to a headless Service, but the nodes report only its open requests
		}
		if activity.Refused {
			use.refusingService = service.Name
		}
		use.idle = min(use.idle, activity.Idle)
		use.isHeld = use.isHeld && activity.Mark.IsAsleep() && activity.Mark == sleeping.MarkOf(s.view, service)
	}
	return use, true
}

func targetOf(service *corev1.Service) appsleep.Target {
	return appsleep.Target{NamespacedName: types.NamespacedName{Namespace: service.Namespace, Name: service.Name}}
}

// podNamesByAddr returns the pods that the sleep would stop.
func (s *step) podNamesByAddr() map[netip.Addr]string {
	names := map[netip.Addr]string{}
	for _, pod := range s.app.Pods(s.view) {
		if !podutil.Active(pod) {
			continue
		}
		for _, ip := range pod.Status.PodIPs {
			if addr, err := netip.ParseAddr(ip.IP); err == nil {
				names[addr] = pod.Name
			}
		}
	}
	return names
}
