package diagnosis

import (
	"context"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestARepeatedExaminationSparesOpenPorts(t *testing.T) {
	connections := map[uint16]int{}
	c := Config{Listens: func(_ context.Context, _ *corev1.Pod, port uint16) (bool, error) {
		connections[port]++
		return port == 5432, nil
	}}.Repeated()
	var pod corev1.Pod
	for _, pod.ResourceVersion = range []string{"1", "1", "2"} {
		for _, port := range []uint16{5432, 80} {
			if listens, err := c.Listens(t.Context(), &pod, port); listens != (port == 5432) || err != nil {
				t.Errorf("port %d: %v, %v", port, listens, err)
			}
		}
	}
	if connections[5432] != 2 || connections[80] != 3 {
		t.Errorf("connections by port: %v", connections)
	}
}
