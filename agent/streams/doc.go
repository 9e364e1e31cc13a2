// Package streams is the agent's HTTPS handler. Servers fetch logs, streams and metrics from it for their clients.
//
//	GET /logs/{namespace}/{pod}/{container}?follow=&tailLines=&sinceSeconds=&sinceTime=&timestamps=&previous=&limitBytes=
//	GET /containerLogs/{namespace}/{pod}/{container}, the kubelet's path for the same
//	GET /logs/, /logs/pods/..., the files of these logs
//	POST /podlogs/find, /podlogs/read, /podlogs/dump, see internal/contract/workloads/podlogs
//	GET, POST /exec/{namespace}/{pod}/{container}?command=&input=&output=&error=&tty=
//	GET, POST /attach/{namespace}/{pod}/{container}?input=&output=&error=&tty=
//	GET, POST /portForward/{namespace}/{pod}
//	GET /dial/{namespace}/{pod}/{port}
//	GET, PUT, POST /volumes/{kind}/{name}/{operation}, see internal/contract/volumes/transfer
//	POST /images/settings, see internal/holtapi
//	GET /metrics
//	GET /metrics/resource, /metrics/cadvisor, /metrics/probes, /stats/summary, /stats/sample, /stats/endpoints
//	POST /stats/activity
//	GET /pods, /runningpods, /configz
//	GET /healthz
//
// Invariants:
//   - Config.Allow must accept every request, except requests for /healthz without a token. Config.AuthorizeToken can open
//     the metrics, /stats/summary, /pods, /runningpods, /configz and /healthz. It opens no log and no stream.
//   - A log is opened below Config.LogDir without following any link, and must be a regular file. So a container
//     cannot make the agent read another file.
//   - A reader holds a bounded buffer, however long the lines and the log are.
//   - A followed log ends when its container has exited and the whole log was sent, or when the client disconnects.
//   - exec, attach and portForward are the kubelet's: SPDY and the older WebSocket protocols come from
//     k8s.io/cri-streaming, v5.channel.k8s.io and SPDY inside a WebSocket from here. Servers only relay the bytes.
//   - An exec or a forwarding ends with its connection, or when the request's context ends. An attached
//     container keeps running.
//   - The first attach to a container with stdinOnce continues where the last read of its whole log ended.
//   - A stream holds bounded buffers. A client that does not read blocks the writer, as a pipe does.
//   - Errors are Kubernetes' Status objects, as long as the connection was not upgraded.
//
// A handler serves any number of requests at the same time; each request stops its own goroutines.
package streams
