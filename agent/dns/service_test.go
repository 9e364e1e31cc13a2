package dns

import (
	"fmt"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"
)

func TestSRVRecordsOfAQueryAreBounded(t *testing.T) {
	ports := make([]discoveryv1.EndpointPort, 1000)
	for i := range ports {
		ports[i].Port = new(int32(1 + i))
	}
	targets := make([]target, 100)
	for i := range targets {
		targets[i] = target{name: fmt.Sprint("pod", i), ports: ports}
	}
	if n := len(portRecords("s", targets, nil).records); n != 5000 {
		t.Errorf("%d records, want those of five endpoints", n)
	}
}
