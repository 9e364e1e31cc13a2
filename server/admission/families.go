package admission

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/server/kinds"
)

// completeFamilies sets ipFamilyPolicy and ipFamilies by Kubernetes' rules. cluster has the families of the cluster, the
// primary one first. old is empty for a new Service. An update that changes none of these fields leaves them as they are.
func completeFamilies(spec, old *corev1.ServiceSpec, cluster []corev1.IPFamily) field.ErrorList {
	unchanged := len(old.IPFamilies) > 0 && sameFamilies(spec, old)
	if spec.Type == corev1.ServiceTypeExternalName || unchanged {
		return nil
	}
	policy := corev1.IPFamilyPolicySingleStack
	if spec.ClusterIP == corev1.ClusterIPNone && len(spec.Selector) == 0 { // the user writes endpoints of any family
		policy = corev1.IPFamilyPolicyRequireDualStack
		cluster = []corev1.IPFamily{cluster[0], otherFamily(cluster[0])}
	}
	policy = ptr.Deref(spec.IPFamilyPolicy, policy)
	spec.IPFamilyPolicy = &policy
	if errs := checkPolicy(spec, old, len(cluster)); len(errs) > 0 {
		return errs
	}
	path := field.NewPath("spec")
	for i, family := range kinds.FamiliesOf(spec.ClusterIPs) {
		if !slices.Contains(cluster, family) {
			return field.ErrorList{field.Invalid(path.Child("clusterIPs").Index(i), spec.ClusterIPs,
				fmt.Sprintf("%s is not configured on this cluster", family))}
		}
		if i == len(spec.IPFamilies) {
			spec.IPFamilies = append(spec.IPFamilies, family)
		}
	}
	for i, family := range spec.IPFamilies {
		if !slices.Contains(cluster, family) {
			return field.ErrorList{field.Invalid(path.Child("ipFamilies").Index(i), family, "not configured on this cluster")}
		}
	}
	if len(spec.IPFamilies) == 0 {
		spec.IPFamilies = []corev1.IPFamily{cluster[0]}
	}
	if policy != corev1.IPFamilyPolicySingleStack && len(spec.IPFamilies) < len(cluster) {
		spec.IPFamilies = append(spec.IPFamilies, otherFamily(spec.IPFamilies[0]))
	}
	return nil
}

// checkPolicy compares ipFamilyPolicy with the numbers of addresses and families.
func checkPolicy(spec, old *corev1.ServiceSpec, clusterFamilies int) (errs field.ErrorList) {
	policy := *spec.IPFamilyPolicy
	rejectIf := func(wrong bool, why string) {
		if wrong {
			errs = append(errs, field.Invalid(field.NewPath("spec", "ipFamilyPolicy"), policy, why))
		}
	}
	if policy == corev1.IPFamilyPolicySingleStack {
		rejectIf(len(spec.ClusterIPs) > 1, "must be 'RequireDualStack' or 'PreferDualStack' when multiple cluster IPs are specified")
		rejectIf(len(spec.IPFamilies) > 1, "must be 'RequireDualStack' or 'PreferDualStack' when multiple IP families are specified")
		return errs
	}
	rejectIf(len(spec.ClusterIPs) < len(old.ClusterIPs), "must be 'SingleStack' to release the secondary cluster IP")
	rejectIf(len(spec.IPFamilies) < len(old.IPFamilies), "must be 'SingleStack' to release the secondary IP family")
	rejectIf(policy == corev1.IPFamilyPolicyRequireDualStack && clusterFamilies < 2, "this cluster is not configured for dual-stack services")
	return errs
}

func otherFamily(f corev1.IPFamily) corev1.IPFamily {
	if f == corev1.IPv4Protocol {
		return corev1.IPv6Protocol
	}
	return corev1.IPv4Protocol
}

func sameFamilies(spec, old *corev1.ServiceSpec) bool {
	return slices.Equal(spec.ClusterIPs, old.ClusterIPs) && slices.Equal(spec.IPFamilies, old.IPFamilies) &&
		ptr.Equal(spec.IPFamilyPolicy, old.IPFamilyPolicy)
}
