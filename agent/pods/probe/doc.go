// Package probe runs the probes of containers: exec, HTTP, TCP and gRPC.
//
//	Check    probes once
//	Tracker  applies the success and failure thresholds to the outcomes; it has no clock
//	Watch    probes every period, until its context ends or the state is final
//
// Invariants:
//   - A check that cannot run (an unknown port name, no shim) counts as neither success nor failure. A timeout is a failure.
//   - A startup probe ends when it has passed or failed, a liveness probe when it has failed. A readiness probe keeps running.
//   - Within a container's first period, a startup or liveness probe can pass, but cannot fail.
//   - Until a startup or readiness probe first succeeds, it runs more often than its period. These extra checks respect the
//     initial delay, and their failures leave no trace in the state, the Events or the metrics.
//   - Redirects are followed on the same host only. Certificates are not verified, because the node asks its own pod.
//   - At most 10 KiB of output are kept. The message of a failure never has the body of an HTTP response.
//
// A Tracker belongs to one goroutine. Everything else may be called concurrently.
package probe
