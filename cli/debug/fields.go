package debug

import "strings"

// fields says which fields of a JSON object are allowed. A leaf allows a scalar or a list of scalars, never an object.
type fields map[string]fields

// parseFields reads names, each with its own fields in braces: "spec{replicas paused} status{phase}".
func parseFields(text string) fields {
	stack := []fields{{}}
	last := ""
	for token := range strings.FieldsSeq(strings.NewReplacer("{", " { ", "}", " } ").Replace(text)) {
		switch top := stack[len(stack)-1]; {
		case token == "{":
			stack = append(stack, top[last])
		case token == "}":
			stack = stack[:len(stack)-1]
		default:
			last = token
			if top[token] == nil {
				top[token] = fields{}
			}
		}
	}
	return stack[0]
}

// project copies the allowed part of the value of a field. A message is free text, and a reason must be a known word.
func (allowed fields) project(f *filter, field string, value any) any {
	switch v := value.(type) {
	case map[string]any:
		object := map[string]any{}
		for name, inner := range allowed {
			if v[name] != nil {
				object[name] = inner.project(f, name, v[name])
			}
		}
		return object
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = allowed.project(f, field, v[i])
		}
		return list
	case string:
		switch field {
		case "message":
			return f.text(v)
		case "reason":
			return f.word(v)
		}
		return f.value(v)
	}
	return value
}

const (
	commonFields = `metadata{name namespace uid generation creationTimestamp deletionTimestamp finalizers ownerReferences{kind name}}
		status{phase reason message observedGeneration conditions{type status reason message lastTransitionTime}} `
	quantities = `{cpu memory ephemeral-storage storage pods}`
	probe      = `{initialDelaySeconds periodSeconds timeoutSeconds failureThreshold exec httpGet{port} tcpSocket{port} grpc{port}}`
	container  = `{name image imagePullPolicy restartPolicy ports{containerPort hostPort protocol} resources{requests` + quantities +
		`limits` + quantities + `} livenessProbe` + probe + `readinessProbe` + probe + `startupProbe` + probe + `}`
	// The message of a terminated container is its own output.
	containerState  = `{waiting{reason message} running{startedAt} terminated{reason exitCode signal startedAt finishedAt}}`
	containerStatus = `{name ready started restartCount state` + containerState + `lastState` + containerState + `}`
	workload        = `spec{replicas paused suspend schedule completions parallelism template{spec{containers{name image}}}}
		status{replicas readyReplicas updatedReplicas availableReplicas desiredNumberScheduled numberReady active succeeded failed lastScheduleTime}`
	balancer = `status{loadBalancer{ingress{ip}}}`
)

// resources lists what the bundle has of the cluster, besides commonFields.
var resources = []struct{ path, fields string }{
	{"/api/v1/nodes", `spec{podCIDRs unschedulable taints{key effect}} status{addresses{type address} capacity` + quantities +
		`allocatable` + quantities + `nodeInfo{architecture kernelVersion osImage kubeletVersion containerRuntimeVersion}}`},
	{"/api/v1/pods", `spec{nodeName hostNetwork priority restartPolicy runtimeClassName volumes{name persistentVolumeClaim{claimName}}
		containers` + container + `initContainers` + container + `} status{podIPs{ip} qosClass startTime containerStatuses` + containerStatus +
		`initContainerStatuses` + containerStatus + `}`},
	{"/api/v1/events", `type reason message count lastTimestamp eventTime series{count lastObservedTime} involvedObject{kind namespace name}`},
	{"/apis/apps/v1/deployments", workload},
	{"/apis/apps/v1/replicasets", workload},
	{"/apis/apps/v1/statefulsets", workload},
	{"/apis/apps/v1/daemonsets", workload},
	{"/apis/batch/v1/jobs", workload},
	{"/apis/batch/v1/cronjobs", workload},
	{"/apis/policy/v1/poddisruptionbudgets", `status{currentHealthy desiredHealthy disruptionsAllowed}`},
	{"/api/v1/services", `spec{type clusterIPs externalTrafficPolicy internalTrafficPolicy ports{port targetPort nodePort protocol}}` + balancer},
	{"/apis/discovery.k8s.io/v1/endpointslices", `ports{port protocol} endpoints{addresses nodeName conditions{ready terminating}}`},
	{"/apis/networking.k8s.io/v1/ingresses", `spec{ingressClassName rules{host}}` + balancer},
	{"/apis/networking.k8s.io/v1/networkpolicies", `spec{policyTypes}`},
	{"/api/v1/persistentvolumeclaims", `spec{accessModes storageClassName volumeName resources{requests` + quantities + `}}`},
	{"/api/v1/persistentvolumes", `spec{persistentVolumeReclaimPolicy claimRef{namespace name} capacity` + quantities + `}`},
}
