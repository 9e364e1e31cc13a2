// Package plan answers holt plan: it applies manifests to a fork of the state, and reports what follows.
//
//	manifests -> the real API and admission, as the user -> fork <- the real controllers and scheduler, simulated agents
//
// A fork has its own log, quota reservations and Service addresses, so a plan changes nothing in the cluster. Webhooks
// see every request as a dry run. Webhook configurations among the manifests are not stored, so they are never called.
// Permissions come from the real cluster, so a role binding among the manifests grants nothing.
//
// Controllers plan only the keys that the manifests make dirty. Their clock jumps to the next timer when all are idle.
//
// Any goroutine may use a Handler. A fork belongs to one request, and nothing of it outlives that request.
package plan
