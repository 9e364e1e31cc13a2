// Package imagesettings serves holtapi.PathImageSettings, by passing the question on to a node.
// It keeps no state, and any goroutine may use a Handler.
package imagesettings
