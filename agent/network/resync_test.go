package network

import "testing"

func TestALargeClusterReadsItsRoutesLessOften(t *testing.T) {
	for subnets, want := range map[int]int{0: 60, 100: 60, 101: 30, 3000: 2} {
		n := &Network{peering: &peering{subnets: make([]remoteSubnet, subnets)}}
		reads := 0
		for range 60 {
			if n.routesAreDue() {
				reads++
			}
		}
		if reads != want {
			t.Errorf("with %d subnets, %d of 60 passes read the routes, want %d", subnets, reads, want)
		}
	}
}
