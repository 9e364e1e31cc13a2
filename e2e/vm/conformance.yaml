# Before each test of pod-level resources, the suite starts a pod to find out whether the node has cgroup v2. That pod is limited
# to 1% of a CPU, so an emulated machine would need minutes to start it. This policy removes the limit of only that pod.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: quick-cgroup-check
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  matchConditions:
  - name: is-the-check
    expression: object.spec.containers[0].name == "cgroupv2-check"
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: '[JSONPatch{op: "remove", path: "/spec/containers/0/resources/limits"}]'
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: quick-cgroup-check
spec:
  policyName: quick-cgroup-check
---
# Holt applies a seccomp filter by default, and runc compiles it inside the container's cgroup at every exec. The tests' pods
# have only 2% of an emulated CPU, so this policy spares them that work. It gives them Kubernetes' default, which is no filter.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: quick-exec
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  matchConditions:
  - name: has-no-profile
    expression: "!has(object.spec.securityContext) || !has(object.spec.securityContext.seccompProfile)"
  mutations:
  - patchType: ApplyConfiguration
    applyConfiguration:
      expression: >
        Object{spec: Object.spec{securityContext: Object.spec.securityContext{
          seccompProfile: Object.spec.securityContext.seccompProfile{type: "Unconfined"}}}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: quick-exec
spec:
  policyName: quick-exec
