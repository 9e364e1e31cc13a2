// Package oci turns a pod's specification and an image's configuration into an OCI runtime configuration (runtime-spec v1.3).
// The shim adds the namespaces, the cgroup path, the default sysctls and the swap limit.
//
// Invariants:
//   - The package starts, mounts and writes nothing. Env reads objects through a Source, and files of the pod's volumes.
//     Spec reads the node's name, devices, CDI specs and security profiles. LimitsOf reads the agent's own resource limits.
//   - An error means that the container cannot be configured. Kubernetes calls that CreateContainerConfigError.
//   - By default a container gets no more than under containerd. docs/operate/requirements.md lists the defaults.
//
// The functions may be called concurrently, and do not change their arguments.
package oci
