package server_test

import (
	"context"
	"fmt"
	"maps"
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

// race has 50 clients create a pod each, a third of them on each server, and returns how many were let in. A create with
// an unknown outcome is repeated.
func race(t *testing.T, all []server.Config, prefix string, created func()) int {
	t.Helper()
	clients := make([]*client.Client, len(all))
	for i, c := range all {
		clients[i] = api(t, c)
	}
	var in atomic.Int32
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			name := fmt.Sprintf("%s-%d", prefix, i)
			for t.Context().Err() == nil {
				cl := clients[i%len(clients)]
				err := cl.Create(t.Context(), pods, hungry(name))
				if apierrors.IsForbidden(err) {
					// An earlier attempt may have created the pod. A full quota refuses the repeat before the store sees it.
					if found := cl.Get(t.Context(), pods, "default", name, &corev1.Pod{}); !apierrors.IsNotFound(found) {
						err = found
					}
				}
				switch {
				case err == nil, apierrors.IsAlreadyExists(err):
					in.Add(1)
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
	return int(in.Load())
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
	if in := race(t, all, "p", func() {}); in != 10 {
		t.Errorf("%d pods were let in, want 10", in)
	}
	shown(t, cl, map[corev1.ResourceName]string{"requests.cpu": "5"})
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
	in := race(t, rest, "p", func() {
		if made.Add(1) == 3 {
			close(third)
		}
	})
	cancel()
	wg.Wait()
	if in != 10 {
		t.Errorf("%d pods were let in, want 10", in)
	}
	shown(t, cl, map[corev1.ResourceName]string{"requests.cpu": "5"})
}
