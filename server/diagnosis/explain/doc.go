// Package explain serves the routes of holt why. Package diagnosis makes the answers.
//
//	whyapi.Path             any kind; the handler authorizes each object that the answer quotes
//	whyapi.PathWhy          a pod's placement, for the commands of v0.1.0 and v0.2.0
//	whyapi.PathWhyIngress   an Ingress, for the command of v0.2.0
//
// The API has authorized a request to the older routes as a get of the object. Any server can answer, and any goroutine may
// use the handlers.
package explain
