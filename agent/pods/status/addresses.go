package status

import "slices"

// HostIPs returns the node's addresses, the primary one first.
func (f *Facts) HostIPs() []string { return present(f.HostIP, f.SecondaryHostIP) }

// PodIPs returns the pod's addresses, the primary one first.
func (f *Facts) PodIPs() []string { return present(f.PodIP, f.SecondaryPodIP) }

// SetHostIPs takes up to two addresses.
func (f *Facts) SetHostIPs(ips []string) { f.HostIP, f.SecondaryHostIP = firstTwo(ips) }

// SetPodIPs takes up to two addresses.
func (f *Facts) SetPodIPs(ips []string) { f.PodIP, f.SecondaryPodIP = firstTwo(ips) }

func present(ips ...string) []string {
	return slices.DeleteFunc(ips, func(ip string) bool { return ip == "" })
}

func firstTwo(ips []string) (first, second string) {
	var two [2]string
	copy(two[:], ips)
	return two[0], two[1]
}
