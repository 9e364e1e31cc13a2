// Package explain serves holtapi.PathDiagnosis, the route of holt why. Package diagnosis makes the answers.
//
// The handler authorizes each object that an answer quotes. Any server can answer, and any goroutine may use the handler.
package explain
