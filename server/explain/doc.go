// Package explain serves the routes of holt why, for pods and Ingresses. The scheduler and the ingress controller make the
// explanations.
//
// Any server can answer, because the answer depends only on the state. The API has authorized each request as a get of
// the object. Any goroutine may use the handlers.
package explain
