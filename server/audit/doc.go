// Package audit writes the audit log: audit.k8s.io/v1 events with the user, the request and its outcome, one JSON
// object on each line.
//
//	api -> Policy.Decide  at which level a request is recorded
//	api -> Log.Write      an event -> queue -> the one goroutine that writes -> file, rotated
//
// The types are Kubernetes' wire types, so its policy files and log readers work unchanged.
//
// Invariants:
//
//   - The server that receives a request records it, with the response that it sent. The leader does not record forwarded
//     writes. So each stage of a request has one event in one log.
//   - The queue is bounded in events and in bytes. Requests wait while it is full, so a slow disk loses no events.
//     After a second the event is dropped and counted, so a hung disk cannot stop the API.
//   - An event is written as a whole. A rotated file is complete.
//   - Without a policy every request is recorded at the level Metadata, so the log has no Secret's content.
//
// Concurrency: a Policy is immutable. Any goroutine may use a Log until Close, which joins the writing goroutine.
package audit
