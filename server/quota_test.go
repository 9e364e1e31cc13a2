package server_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server"
)

var (
	quotas = corev1.SchemeGroupVersion.WithResource("resourcequotas")
	pods   = corev1.SchemeGroupVersion.WithResource("pods")
)

func limit(name, amount string, namespace string) *corev1.ResourceQuota {
	return &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "q"}, Spec: corev1.ResourceQuotaSpec{
		Hard: corev1.ResourceList{corev1.ResourceName(name): resource.MustParse(amount)}}}
}

func hungry(name string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}, Spec: corev1.PodSpec{
		Containers: []corev1.Container{{Name: "c", Image: "x", Resources: corev1.ResourceRequirements{
			Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m")}}}}}}
}

// race has 50 clients create a pod each, spread over the servers, and checks that ten pods get in. A create with an
// unknown outcome is repeated. Its pod may exist although the repeat is refused, so only a list gives the exact number.
func race(t *testing.T, all []server.Config, created func()) {
	t.Helper()
	clients := make([]*client.Client, len(all))
	for i, c := range all {
		clients[i] = api(t, c)
	}
	var acknowledged atomic.Int32
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			for t.Context().Err() == nil {
				switch err := clients[i%len(clients)].Create(t.Context(), pods, hungry(fmt.Sprint("p-", i))); {
				case err == nil, apierrors.IsAlreadyExists(err):
					acknowledged.Add(1)
					created()
					return
				case apierrors.IsForbidden(err):
					if !strings.Contains(err.Error(), "exceeded quota: q, requested: requests.cpu=500m, used: requests.cpu=") {
						t.Error(err)
					}
					return
				}
			}
		})
	}
	wg.Wait()
	shown(t, clients[0], map[corev1.ResourceName]string{"requests.cpu": "5"})
	var list corev1.PodList
	request := client.Request{Method: http.MethodGet, Path: client.Path(pods, "default", "", "")}
	eventually(t, func() bool { return clients[0].Do(t.Context(), request, &list) == nil })
	if len(list.Items) != 10 || acknowledged.Load() > 10 {
		t.Errorf("%d pods exist and %d were acknowledged, want 10 and at most 10", len(list.Items), acknowledged.Load())
	}
}

func shown(t *testing.T, cl *client.Client, want map[corev1.ResourceName]string) {
	t.Helper()
	eventually(t, func() bool {
		var q corev1.ResourceQuota
		if err := cl.Get(t.Context(), quotas, "default", "q", &q); err != nil {
			return false
		}
		got := map[corev1.ResourceName]string{}
		for name, amount := range q.Status.Used {
			got[name] = amount.String()
		}
		return maps.Equal(got, want)
	})
}

func TestQuotaIsExactOnAllServers(t *testing.T) {
	all, _ := three(t)
	cl := api(t, all[1])
	if err := cl.Create(t.Context(), quotas, limit("requests.cpu", "5", "default")); err != nil {
		t.Fatal(err)
	}
	race(t, all, func() {})
}

func TestQuotaIsExactWhenTheLeaderGoes(t *testing.T) {
	all, stops := three(t)
	byName := map[string]func(){}
	for i, c := range all {
		byName[c.Name] = stops[i]
	}
	ordered := leaders(t, all)
	rest := ordered[1:]
	cl := api(t, rest[0])
	if err := cl.Create(t.Context(), quotas, limit("requests.cpu", "5", "default")); err != nil {
		t.Fatal(err)
	}
	var made atomic.Int32
	third := make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-third:
			byName[ordered[0].Name]()
		case <-ctx.Done():
		}
	})
	race(t, rest, func() {
		if made.Add(1) == 3 {
			close(third)
		}
	})
	cancel()
	wg.Wait()
}
