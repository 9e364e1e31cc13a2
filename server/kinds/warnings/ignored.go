package warnings

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/server/kinds/podspec"
)

// networkPluginPrefixes are the prefixes of the pod annotations that CNI plugins read.
var networkPluginPrefixes = []string{"kubernetes.io/ingress-bandwidth", "kubernetes.io/egress-bandwidth", "k8s.v1.cni.cncf.io/networks",
	"v1.multus-cni.io/", "cni.projectcalico.org/ip", "cni.projectcalico.org/hwAddr", "ipam.cilium.io/"}

// balancerPrefixes are the prefixes of the Service annotations that other load balancers read.
var balancerPrefixes = []string{"service.beta.kubernetes.io/", "networking.gke.io/", "cloud.google.com/", "load-balancer.hetzner.cloud/",
	"kube-vip.io/", "lbipam.cilium.io/", "io.cilium/lb-ipam-", "purelb.io/"}

// annotations warns about each annotation that begins with one of the prefixes.
func (l *List) annotations(path *field.Path, annotations map[string]string, prefixes []string, text string) {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		known := loadbalancer.IsClientAnnotation(key)
		if !known && slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			l.annotation(path, annotations, key, text)
		}
	}
}

// ignoredInPod warns about what Kubernetes or its usual add-ons act on, and Holt does not.
func ignoredInPod(l *List, annotations map[string]string, spec *corev1.PodSpec, root *field.Path) {
	l.annotations(root, annotations, networkPluginPrefixes, "has no effect, because Holt's pod network does not use CNI plugins")
	seLinux := func(options *corev1.SELinuxOptions, at *field.Path) {
		if options != nil && *options != (corev1.SELinuxOptions{}) {
			l.add("%s: has no effect, because Holt does not set SELinux labels", at.Child("securityContext", "seLinuxOptions"))
		}
	}
	seLinux(ptr.Deref(spec.SecurityContext, corev1.PodSecurityContext{}).SELinuxOptions, root.Child("spec"))
	podspec.EachContainer(spec, root.Child("spec"), func(c *corev1.Container, at *field.Path) {
		seLinux(ptr.Deref(c.SecurityContext, corev1.SecurityContext{}).SELinuxOptions, at)
	})
}

func ignoredInService(l *List, s *corev1.Service) {
	if strings.EqualFold(s.Annotations[corev1.AnnotationTopologyMode], "auto") {
		l.annotation(nil, s.Annotations, corev1.AnnotationTopologyMode, "has no effect in Holt; use spec.trafficDistribution: PreferSameZone")
	}
	if s.Spec.Type == corev1.ServiceTypeLoadBalancer && s.Spec.LoadBalancerClass == nil {
		l.annotations(nil, s.Annotations, balancerPrefixes, "has no effect on Holt's load balancer; use "+loadbalancer.AddressesAnnotation+", "+
			loadbalancer.RangeAnnotation+" or spec.loadBalancerSourceRanges")
	}
}

func ignoredInVolume(l *List, v *corev1.PersistentVolume) {
	l.addIf(len(v.Spec.MountOptions) > 0 && v.Spec.HostPath != nil,
		"spec.mountOptions: Holt cannot apply these to a hostPath volume; set the options where the node mounts the disk")
}
