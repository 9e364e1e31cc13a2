package limits

var (
	pods     = []string{"pods"}
	services = []string{"services"}
	policies = []string{"networkpolicies.networking.k8s.io"}
)

// Together, the byte limits allow a namespace a third of the cluster's state.
var (
	otherBytes = &Limit{Name: "bytes", Default: 256 << 20, Advice: "delete or shrink objects, such as ConfigMaps and Secrets"}
	podBytes   = &Limit{Name: "pod-bytes", Default: 256 << 20, Advice: "delete finished pods, or make the pods smaller"}
	eventBytes = &Limit{Name: "event-bytes", Default: 128 << 20, Advice: "delete Events"}
)

// The limits of NetworkPolicies.
var (
	PolicyTerms = &Limit{Name: "policy-terms", Default: 5000, Resources: policies, Count: of(policyTerms),
		Advice: "delete NetworkPolicies, or merge their rules and selectors"}
	PolicyRanges = &Limit{Name: "policy-ranges", Default: 100_000, Resources: policies, Count: of(policyRanges),
		Advice: "use endPort and wider ipBlocks in NetworkPolicies"}
)

// NodePorts is also the sum that NodePortShare reads.
var NodePorts = &Limit{Name: "node-ports", Default: 1000, Resources: services, Count: of(nodePorts),
	Advice: "use the type ClusterIP, or allocateLoadBalancerNodePorts: false"}

// All has every limit. It must not be changed.
var All = append([]*Limit{
	otherBytes, podBytes, eventBytes, PolicyTerms, PolicyRanges,

	{Name: "pending-pods", Default: 10_000, Resources: pods, Count: of(pending),
		Advice: "reduce the number of replicas, or wait until pods have started"},
	{Name: "cronjobs", Default: 2000, Resources: []string{"cronjobs.batch"}, Count: one, Advice: "delete CronJobs"},
	{Name: "claims", Default: 20_000, Resources: []string{"persistentvolumeclaims"}, Count: one,
		Advice: "delete PersistentVolumeClaims"},
	{Name: "volume-snapshots", Default: 5000, Resources: []string{"custom:volumesnapshots.snapshot.storage.k8s.io"}, Count: one,
		Advice: "delete VolumeSnapshots"},

	{Name: "services", Default: 16_000, Resources: services, Count: one, Advice: "delete Services"},
	{Name: "service-ports", Default: 20_000, Resources: services, Count: of(servicePorts),
		Advice: "give the Services fewer ports and externalIPs"},
	{Name: "endpoints", Default: 500_000, Resources: []string{"endpointslices.discovery.k8s.io"}, Count: of(endpoints),
		Advice: "reduce the number of ports in the Services, or the number of pods that they select"},
	{Name: "sctp-ports", Default: 100, Resources: services, Count: of(sctpPorts), Advice: "give the Services fewer SCTP ports"},
	NodePorts,
	{Name: "load-balancers", Default: 200, Resources: services, Count: of(loadBalancers), Advice: "share an Ingress or a Gateway"},
	{Name: "source-ranges", Default: 5000, Resources: services, Count: of(sourceRanges),
		Advice: "give the Services fewer loadBalancerSourceRanges or fewer ports"},

	{Name: "containers-per-pod", Default: 100, PerObject: true, Resources: pods, Count: of(containers), Advice: "split the pod"},
	{Name: "volumes-per-pod", Default: 500, PerObject: true, Resources: pods, Count: of(volumes),
		Advice: "use fewer volumes, or fewer sources in projected volumes"},
	{Name: "mounts-per-pod", Default: 2000, PerObject: true, Resources: pods, Count: of(mounts),
		Advice: "mount directories instead of single files"},
	{Name: "ports-per-pod", Default: 2000, PerObject: true, Resources: pods, Count: of(containerPorts),
		Advice: "leave out the ports that have no name and no hostPort"},
	{Name: "sctp-ports-per-pod", Default: 16, PerObject: true, Resources: pods, Count: of(sctpHostPorts),
		Advice: "set hostPort on fewer SCTP ports"},
}, Sites...)

// of adapts a function of one type. Objects of another type count as zero.
func of[T any](count func(*T) int) func(any) int64 {
	return func(obj any) int64 {
		if typed, ok := obj.(*T); ok {
			return int64(count(typed))
		}
		return 0
	}
}

func one(any) int64 { return 1 }

func sum[T any](list []T, count func(*T) int) (n int) {
	for i := range list {
		n += count(&list[i])
	}
	return n
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
