package kinds

import (
	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The groups and users that the default FlowSchemas refer to.
const (
	flowMasters           = "system:masters"
	flowNodes             = "system:nodes"
	flowAuthenticated     = "system:authenticated"
	flowUnauthenticated   = "system:unauthenticated"
	flowServiceAccounts   = "system:serviceaccounts"
	flowControllerManager = "system:kube-controller-manager"
	flowScheduler         = "system:kube-scheduler"
)

// mandatoryPriorityLevels returns the priority levels that Kubernetes requires and that cannot be changed.
func mandatoryPriorityLevels() []*flowcontrolv1.PriorityLevelConfiguration {
	zero := int32(0)
	exempt := flowLevel(flowcontrolv1.PriorityLevelConfigurationNameExempt, 0, 0, nil)
	exempt.Spec = flowcontrolv1.PriorityLevelConfigurationSpec{
		Type:   flowcontrolv1.PriorityLevelEnablementExempt,
		Exempt: &flowcontrolv1.ExemptPriorityLevelConfiguration{NominalConcurrencyShares: &zero, LendablePercent: &zero},
	}
	return []*flowcontrolv1.PriorityLevelConfiguration{exempt, flowLevel(flowcontrolv1.PriorityLevelConfigurationNameCatchAll, 5, 0, nil)}
}

// mandatoryFlowSchemas returns the FlowSchemas for the mandatory priority levels.
func mandatoryFlowSchemas() []*flowcontrolv1.FlowSchema {
	return []*flowcontrolv1.FlowSchema{
		flow(flowcontrolv1.FlowSchemaNameExempt, flowcontrolv1.PriorityLevelConfigurationNameExempt, 1, "", flowRequests(flowGroups(flowMasters))),
		flow(flowcontrolv1.FlowSchemaNameCatchAll, flowcontrolv1.PriorityLevelConfigurationNameCatchAll, 10000,
			flowcontrolv1.FlowDistinguisherMethodByUserType, flowRequests(flowGroups(flowUnauthenticated, flowAuthenticated))),
	}
}

// suggestedPriorityLevels returns the priority levels that a new cluster starts with, and that administrators may change.
func suggestedPriorityLevels() []*flowcontrolv1.PriorityLevelConfiguration {
	return []*flowcontrolv1.PriorityLevelConfiguration{
		flowLevel("system", 30, 33, flowQueues(64, 6)),
		flowLevel("node-high", 40, 25, flowQueues(64, 6)),
		flowLevel("leader-election", 10, 0, flowQueues(16, 4)),
		flowLevel("workload-high", 40, 50, flowQueues(128, 6)),
		flowLevel("workload-low", 100, 90, flowQueues(128, 6)),
		flowLevel("global-default", 20, 50, flowQueues(128, 6)),
	}
}

func suggestedFlowSchemas() []*flowcontrolv1.FlowSchema {
	const (
		byUser      = flowcontrolv1.FlowDistinguisherMethodByUserType
		byNamespace = flowcontrolv1.FlowDistinguisherMethodByNamespaceType
	)
	system := []flowcontrolv1.Subject{{Kind: flowcontrolv1.SubjectKindServiceAccount,
		ServiceAccount: &flowcontrolv1.ServiceAccountSubject{Name: flowAll, Namespace: metav1.NamespaceSystem}}}
	elections := flowResources([]string{"get", "create", "update"}, "coordination.k8s.io", false, "leases")
	return []*flowcontrolv1.FlowSchema{
		flow("probes", "exempt", 2, "", flowcontrolv1.PolicyRulesWithSubjects{
			Subjects: flowGroups(flowUnauthenticated, flowAuthenticated),
			NonResourceRules: []flowcontrolv1.NonResourcePolicyRule{
				{Verbs: []string{"get"}, NonResourceURLs: []string{"/healthz", "/readyz", "/livez"}}},
		}),
		flow("system-leader-election", "leader-election", 100, byUser, flowcontrolv1.PolicyRulesWithSubjects{
			Subjects:      append(flowUsers(flowControllerManager, flowScheduler), system...),
			ResourceRules: []flowcontrolv1.ResourcePolicyRule{elections},
		}),
		flow("system-node-high", "node-high", 400, byUser, flowcontrolv1.PolicyRulesWithSubjects{
			Subjects: flowGroups(flowNodes),
			ResourceRules: []flowcontrolv1.ResourcePolicyRule{
				flowResources([]string{flowAll}, "", true, "nodes", "nodes/status"),
				flowResources([]string{flowAll}, "coordination.k8s.io", false, "leases"),
			},
		}),
		flow("system-nodes", "system", 500, byUser, flowRequests(flowGroups(flowNodes))),
		flow("kube-controller-manager", "workload-high", 800, byNamespace, flowRequests(flowUsers(flowControllerManager))),
		flow("kube-scheduler", "workload-high", 800, byNamespace, flowRequests(flowUsers(flowScheduler))),
		flow("kube-system-service-accounts", "workload-high", 900, byNamespace, flowRequests(system)),
		flow("service-accounts", "workload-low", 9000, byUser, flowRequests(flowGroups(flowServiceAccounts))),
		flow("global-default", "global-default", 9900, byUser, flowRequests(flowGroups(flowUnauthenticated, flowAuthenticated))),
	}
}

func flowQueues(n, hand int32) *flowcontrolv1.QueuingConfiguration {
	return &flowcontrolv1.QueuingConfiguration{Queues: n, HandSize: hand, QueueLengthLimit: 50}
}

// flowLevel returns a priority level of type Limited. If q is nil, the level rejects excess requests instead of queuing
// them.
func flowLevel(name string, shares, lendable int32, q *flowcontrolv1.QueuingConfiguration) *flowcontrolv1.PriorityLevelConfiguration {
	response := flowcontrolv1.LimitResponse{Type: flowcontrolv1.LimitResponseTypeReject}
	if q != nil {
		response = flowcontrolv1.LimitResponse{Type: flowcontrolv1.LimitResponseTypeQueue, Queuing: q}
	}
	return &flowcontrolv1.PriorityLevelConfiguration{ObjectMeta: updatedByServer(name), Spec: flowcontrolv1.PriorityLevelConfigurationSpec{
		Type: flowcontrolv1.PriorityLevelEnablementLimited,
		Limited: &flowcontrolv1.LimitedPriorityLevelConfiguration{
			NominalConcurrencyShares: &shares, LendablePercent: &lendable, LimitResponse: response},
	}}
}

func flow(name, level string, precedence int32, method flowcontrolv1.FlowDistinguisherMethodType, rule flowcontrolv1.PolicyRulesWithSubjects) *flowcontrolv1.FlowSchema {
	s := &flowcontrolv1.FlowSchema{ObjectMeta: updatedByServer(name), Spec: flowcontrolv1.FlowSchemaSpec{
		PriorityLevelConfiguration: flowcontrolv1.PriorityLevelConfigurationReference{Name: level},
		MatchingPrecedence:         precedence, Rules: []flowcontrolv1.PolicyRulesWithSubjects{rule},
	}}
	if method != "" {
		s.Spec.DistinguisherMethod = &flowcontrolv1.FlowDistinguisherMethod{Type: method}
	}
	return s
}

func updatedByServer(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, Annotations: map[string]string{flowcontrolv1.AutoUpdateAnnotationKey: "true"}}
}

func flowGroups(names ...string) []flowcontrolv1.Subject {
	subjects := make([]flowcontrolv1.Subject, len(names))
	for i, name := range names {
		subjects[i] = flowcontrolv1.Subject{Kind: flowcontrolv1.SubjectKindGroup, Group: &flowcontrolv1.GroupSubject{Name: name}}
	}
	return subjects
}

func flowUsers(names ...string) []flowcontrolv1.Subject {
	subjects := make([]flowcontrolv1.Subject, len(names))
	for i, name := range names {
		subjects[i] = flowcontrolv1.Subject{Kind: flowcontrolv1.SubjectKindUser, User: &flowcontrolv1.UserSubject{Name: name}}
	}
	return subjects
}

func flowRequests(subjects []flowcontrolv1.Subject) flowcontrolv1.PolicyRulesWithSubjects {
	all := []string{flowAll}
	return flowcontrolv1.PolicyRulesWithSubjects{
		Subjects:         subjects,
		ResourceRules:    []flowcontrolv1.ResourcePolicyRule{flowResources(all, flowAll, true, flowAll)},
		NonResourceRules: []flowcontrolv1.NonResourcePolicyRule{{Verbs: all, NonResourceURLs: all}},
	}
}

func flowResources(verbs []string, group string, cluster bool, resources ...string) flowcontrolv1.ResourcePolicyRule {
	return flowcontrolv1.ResourcePolicyRule{Verbs: verbs, APIGroups: []string{group}, Resources: resources,
		Namespaces: []string{flowAll}, ClusterScope: cluster}
}
