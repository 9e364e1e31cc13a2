package devices_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/grpc"
)

type listedPod struct {
	Name       string `proto:"1"`
	Containers []struct {
		Name    string `proto:"1"`
		Devices []pair `proto:"2"`
		Claims  []struct {
			Name    string `proto:"2"`
			Devices []struct {
				Name string `proto:"4"`
			} `proto:"4"`
		} `proto:"5"`
	} `proto:"3"`
}

func TestPodResources(t *testing.T) {
	n := newNode(t)
	ask := func(method string, request, answer any) string {
		if err := call(t.Context(), kubeletSocket(n.paths.PodResources()), "/v1.PodResourcesLister/"+method, request, answer); err != nil {
			return err.Error()
		}
		return fmt.Sprint(answer)
	}
	if got := ask("List", grpc.Empty{}, new(list[listedPod])); !strings.Contains(got, "Unavailable") {
		t.Errorf("before the pods are known: %s", got)
	}
	n.plug(newPlugin(gpu, pluginOptions{}, "a", "b", "c!"), "gpu.sock", "2/3")
	n.drive(n.newDriver("one.com", "v1"))
	pod := newPod("pod", needing("main", gpu, 1))
	ended := plainPod("ended")
	pod.Spec.InitContainers = []corev1.Container{needing("init", gpu, 1)}
	ended.Status.Phase = corev1.PodSucceeded
	n.api.claim("claim", oneDriver, pod)
	n.prepare(pod)
	n.pods.Store(&[]*corev1.Pod{ended, pod, plainPod("plain")})
	const described = "{pod [{main [{example.com/gpu a}] [{claim [{big} {small}]}]}]}"
	for _, test := range [][2]string{
		{ask("List", grpc.Empty{}, new(list[listedPod])), "&{[" + described + " {plain [{main [] []}]}]}"},
		{ask("Get", pair{"pod", "default"}, new(list[listedPod])), "&{[" + described + "]}"},
		{ask("Get", pair{"pod", "other"}, new(list[listedPod])), "rpc error: code = Unknown desc = pod pod in namespace other not found"},
		{ask("GetAllocatableResources", grpc.Empty{}, new(list[pair])), "&{[{example.com/gpu a} {example.com/gpu b}]}"},
	} {
		if test[0] != test[1] {
			t.Errorf("got %s, want %s", test[0], test[1])
		}
	}
}
